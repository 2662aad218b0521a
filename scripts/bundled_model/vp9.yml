# Clips of a phone, coded by VP9, which no model of the package has learned on.
preset: phone
second:
  video: {codecs: {h264: 0, h265: 0, vp9: 1}, vp9_crf: [28, 42]}
