"""The ``dlvr sweep`` commands."""
