"""Scores saved frames and videos for ``dlvr evaluate``, with the protocol and the metrics of the validation."""
