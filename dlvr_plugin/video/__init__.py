"""Probing, decoding, encoding and muxing video files."""
