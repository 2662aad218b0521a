"""The ``dlvr survey`` commands."""
