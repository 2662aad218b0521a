"""The safeguards of a training run, data loading, mixed precision, divergence handling and resuming."""
