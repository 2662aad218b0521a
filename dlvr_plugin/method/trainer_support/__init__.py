"""Support for using a loss in any training loop: its result type, its calls, and a T with its own optimizer."""
