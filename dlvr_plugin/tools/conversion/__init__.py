"""Converts and blends weight files, for ``dlvr convert``, ``dlvr blend`` and ``dlvr export``."""
