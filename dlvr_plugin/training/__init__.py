"""The training loop, data loading, mixed precision, divergence handling and resuming."""
