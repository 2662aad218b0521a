"""The checks of a training or test run. ``stages`` is the entry point, and lists them in order."""
