"""Private tensor utilities: input conversion, masks, weighted means and memory layouts."""
