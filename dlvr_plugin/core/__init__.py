"""Shared utilities for errors, files, logging, random states and workers. They depend on no other subpackage."""
