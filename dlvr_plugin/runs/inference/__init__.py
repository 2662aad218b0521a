"""Loads a generator, and runs it on the frames of a validation or test clip."""
