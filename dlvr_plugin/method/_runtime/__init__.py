"""Private support for any training loop: T's optimizer, warnings, saved state and activation checkpointing."""
