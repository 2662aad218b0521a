# Fine-tune two GAN-trained models with the learned loss, using the photographs and settings of clean_PCARN.yml.
# scripts/benchmarks/quality/studies.py on_footage downloads the weights, trains with recipe: backbone, and compares the
# results with their starting points.
name: from_GAN
base: options/published/train_PCARN_clean.yml
seeds: [0]

options:
  train.channels_last: true
  train.perceptual_opt: {type: LearnedPerceptualLoss}
  train.total_iter: 2000
  train.scheduler.periods: [2000]
  logger.save_checkpoint_freq: 500

cases:
  PCARN:
    options:
      path.pretrain_network_g: experiments/pretrained_models/pcarn_m_gan_x4.pth
  PCARN L1:
    options:
      path.pretrain_network_g: experiments/pretrained_models/pcarn_m_gan_x4.pth
      train.perceptual_opt: ~
  Real-ESRGAN:
    options: &real_esrgan
      network_g: {type: SRVGGNetCompact, num_conv: 32}
      path.pretrain_network_g: experiments/pretrained_models/realesr-general-wdn-x4v3.pth
      datasets.train.degradation: {type: realistic, preset: web}
      train.perceptual_opt.excess_weight: 20
  Real-ESRGAN slow:
    options:
      <<: *real_esrgan
      train.optim_g.lr: !!float 4e-5
      train.scheduler.eta_min: !!float 4e-6
  Real-ESRGAN L1:
    options:
      network_g: {type: SRVGGNetCompact, num_conv: 32}
      path.pretrain_network_g: experiments/pretrained_models/realesr-general-wdn-x4v3.pth
      datasets.train.degradation: {type: realistic, preset: web}
      train.perceptual_opt: ~
      train.optim_g.lr: !!float 4e-5
      train.scheduler.eta_min: !!float 4e-6

measure:  # only a check on bicubic input
  test: options/published/test_PCARN_clean.yml
  metrics: [psnr]
  protocol: {skip_frames: 0}
