"""Generates option files for ``dlvr options new``, and the schema and the reference of all options."""
