"""The ``dlvr data`` commands."""
