"""Utilities for reading and writing clips stored as frame folders, LMDB datasets or video files."""
