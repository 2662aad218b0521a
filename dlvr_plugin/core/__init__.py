"""Shared utilities for errors, files, logging, random states and workers, independent of all other subpackages."""
