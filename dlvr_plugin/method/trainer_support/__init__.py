"""What fits a loss into any training loop: its result type, its calls, and a T with its own optimizer and state."""
