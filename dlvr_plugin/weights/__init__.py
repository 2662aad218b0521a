"""Reading and writing checkpoints, training states and pretrained weights."""
