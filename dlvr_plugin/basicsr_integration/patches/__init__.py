"""Patches for BasicSR. Each module states what it replaces and why, and ``registration`` decides when."""
