"""Builds and checks the datasets of ``dlvr data prepare``."""
