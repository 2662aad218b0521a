"""Encodes restored frames, and muxes them with the audio and the other streams of their source."""
