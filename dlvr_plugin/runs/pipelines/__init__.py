"""The training and test runs of the ``dlvr`` commands. BasicSR's scripts have their own, and do not use these."""
