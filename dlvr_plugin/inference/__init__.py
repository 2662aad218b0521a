"""Generator loading, inference on frame sequences, and ONNX export."""
