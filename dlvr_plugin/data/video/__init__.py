"""Probes and decodes video files, which the datasets and the commands accept as clips."""
