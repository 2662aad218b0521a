"""The validation and test loop, and the evaluation protocol."""
