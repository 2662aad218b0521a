"""Option file generation for the ``dlvr options new`` command."""
