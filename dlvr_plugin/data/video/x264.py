"""The x264 settings that the degradations and the video writer share."""

REPRODUCIBLE_X264 = {'x264-params': 'cpu-independent=1'}
"""The x264 options for bit-exact output. Without them, the output varies between runs on CPUs with AVX-512."""
