"""Generates the option files of ``dlvr options new``."""
