# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Real-world super-resolution: adapt IMDN to compressed video with L1, and fine-tune the result with other losses.
# The weights and the dataset are the same as for photos_IMDN.yml. The pretrained IMDN has never seen a GAN.
# Compare the checkpoints with scripts/benchmarks/quality/compare_crops.py --preset web.
name: real_IMDN
base: options/published/train_IMDN_photos.yml
seeds: [0]
reference: L1

before:
  pretrain:
    base: options/published/train_IMDN_photos.yml
    seeds: shared
    options:
      datasets.train.degradation: &web {type: realistic, preset: web}
      train.amp: bf16  # set it to ~ here and below on a CPU without bfloat16 instructions
      train.channels_last: true
      train.optim_g.lr: !!float 4e-4
      train.total_iter: 5000
      train.scheduler.periods: [5000]

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  datasets.train.degradation: *web
  train.amp: bf16
  train.channels_last: true
  train.optim_g.lr: !!float 4e-4
  train.total_iter: 3000
  train.scheduler.periods: [3000]
  logger.save_checkpoint_freq: 500

cases:
  L1: {}
  Texture:
    options:
      train.perceptual_opt: &texture {type: LearnedPerceptualLoss, recipe: texture}
  VGG and GAN:  # Real-ESRGAN's recipe, as in photos_IMDN.yml
    options: &gan
      imports: [options/published/imdn.py, scripts/benchmarks/bf16_baselines.py]
      model_type: SRGANModel
      network_d: {type: Bf16UNetDiscriminator, num_in_ch: 3, num_feat: 64}
      train.optim_g.lr: !!float 1e-4
      train.optim_d: {type: Adam, lr: !!float 1e-4, betas: [0.9, 0.99]}
      train.gan_opt: {type: GANLoss, gan_type: vanilla, loss_weight: 0.1}
      train.perceptual_opt:
        type: Bf16PerceptualLoss
        vgg_type: vgg16
        layer_weights: {conv1_2: 0.1, conv2_2: 0.1, conv3_3: 1, conv4_3: 1, conv5_3: 1}
      train.total_iter: 650  # an iteration takes several times longer than in the case Texture
      train.scheduler.periods: [650]
      logger.save_checkpoint_freq: 130
  Texture and GAN:
    options:
      <<: *gan
      train.perceptual_opt: *texture

measure:
  test: options/published/test_IMDN_photos.yml
  metrics: [psnr]
  protocol: {skip_frames: 0}
