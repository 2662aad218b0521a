"""Runs a generator over videos of any length, in PyTorch, ONNX Runtime or OpenVINO, and exports it to ONNX."""
