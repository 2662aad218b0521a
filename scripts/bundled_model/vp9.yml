# The phone preset with VP9 compression, which none of the bundled models saw during training.
preset: phone
second:
  video: {codecs: {h264: 0, h265: 0, vp9: 1}, vp9_crf: [28, 42]}
