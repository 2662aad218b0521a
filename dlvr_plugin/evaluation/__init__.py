"""Evaluation of restored clips and validation of models. Both use the same protocol and metric implementations."""
