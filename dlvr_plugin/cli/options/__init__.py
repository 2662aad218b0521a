"""The ``dlvr options`` commands."""
