"""Tensor operators and an optimizer that several packages share."""
