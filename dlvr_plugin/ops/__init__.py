"""Tensor operators and an optimizer that are shared by several packages."""
