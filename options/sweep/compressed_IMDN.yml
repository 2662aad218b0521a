# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Adapt the published IMDN to compressed video with L1, and fine-tune the result with the photographs and all settings
# of clean_PCARN.yml. scripts/benchmarks/quality/studies.py on_footage downloads the weights, trains, and compares the
# results.
name: compressed_IMDN
base: options/published/train_PCARN_clean.yml
seeds: [0]
reference: L1

before:
  pretrain:
    base: options/published/train_PCARN_clean.yml
    seeds: shared
    options:
      <<: &imdn
        imports: [options/published/imdn.py]
        network_g: {type: IMDN}
        datasets.train.degradation: {type: realistic, preset: web}
        train.channels_last: true
      path.pretrain_network_g: experiments/pretrained_models/imdn_x4.pth
      train.total_iter: 2000
      train.scheduler.periods: [2000]
      logger.save_checkpoint_freq: 500

options:
  <<: *imdn
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'

cases:
  L1: {}
  Ours:
    options:
      train.perceptual_opt: {type: LearnedPerceptualLoss}
  Excess:
    options:
      train.perceptual_opt: {type: LearnedPerceptualLoss, excess_weight: 20}
  VGG and GAN:  # as in clean_PCARN.yml
    options:
      model_type: SRGANModel
      network_d: {type: UNetDiscriminatorSN, num_in_ch: 3, num_feat: 64}
      train.optim_d: {type: Adam, lr: !!float 4e-4, betas: [0.9, 0.99]}
      train.gan_opt: {type: GANLoss, gan_type: vanilla, loss_weight: 0.1}
      train.perceptual_opt:
        type: PerceptualLoss
        vgg_type: vgg16
        layer_weights: {conv1_2: 0.1, conv2_2: 0.1, conv3_3: 1, conv4_3: 1, conv5_3: 1}

measure:  # only a check on bicubic input
  test: options/published/test_IMDN_photos.yml
  options:
    datasets.test.dataroot_gt: datasets/clean_photos/val
  metrics: [psnr]
  protocol: {skip_frames: 0}
