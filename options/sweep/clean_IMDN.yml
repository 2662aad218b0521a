# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the published IMDN with the photographs and all settings of clean_PCARN.yml, to check that the loss does not
# depend on the generator. Download the weights: python scripts/fetch_published.py imdn
name: clean_IMDN
base: options/published/train_PCARN_clean.yml
seeds: [0]

options:
  imports: [options/published/imdn.py]
  network_g: {type: IMDN}
  path.pretrain_network_g: experiments/pretrained_models/imdn_x4.pth
  train.channels_last: true

cases:
  L1: {}
  Ours:
    options:
      train.perceptual_opt: {type: LearnedPerceptualLoss}

measure:
  test: options/published/test_IMDN_photos.yml
  options:
    datasets.test.dataroot_gt: datasets/clean_photos/val
  metrics: [psnr]
  protocol: {skip_frames: 0}
