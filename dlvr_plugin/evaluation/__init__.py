"""Evaluation of restored clips and validation of models, using a shared protocol and metric computation."""
