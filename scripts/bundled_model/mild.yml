# Sharp, high-quality clips. Without them, the phone model assumes that all input is blurry and oversharpens such clips.
preset: phone
first:
  blur: {probability: 0.5, sigma: [0.2, 0.8]}
  noise: {probability: 0.3, sigma: [1, 4], poisson_scale: [0.05, 0.4]}
second:
  blur: {probability: 0}
  video: {h264_crf: [14, 24], h265_crf: [16, 26]}
