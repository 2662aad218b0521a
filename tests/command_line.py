"""Runs ``dlvr`` in the test process."""

from dlvr_plugin.cli.main import main


def dlvr(line: str) -> int:
    """Run a command whose arguments contain no spaces, and return its exit code."""
    return main(line.split())
