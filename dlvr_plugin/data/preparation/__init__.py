"""Dataset building and integrity checks for the ``dlvr data`` commands."""
