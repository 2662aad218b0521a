"""Loading a generator and running it over frames: tensors in, tensors out."""
