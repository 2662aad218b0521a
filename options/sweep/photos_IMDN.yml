# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the published IMDN on photographs with the learned loss and with the usual baselines.
# Download the weights: python scripts/fetch_published.py imdn
# Prepare the dataset: python scripts/benchmarks/quality/split_photos.py PHOTOS datasets/photos
# Compare the checkpoints with scripts/benchmarks/quality/compare_crops.py. DISTS and LPIPS with VGG16 favor the two VGG
# baselines.
name: photos_IMDN
base: options/published/train_IMDN_photos.yml
seeds: [0]
reference: L1 700

options:
  train.amp: bf16  # set it to ~ on a CPU without bfloat16 instructions
  train.channels_last: true

cases:
  L1 700: {}
  Texture 700:
    options:
      train.perceptual_opt: &texture {type: LearnedPerceptualLoss, recipe: texture}
  Pointwise 700:
    options:
      train.perceptual_opt: &pointwise {type: LearnedPerceptualLoss, recipe: pointwise}
  No fidelity 700:
    options:
      train.perceptual_opt: {<<: *texture, fidelity_weight: 0}
  No grid penalty 700:
    options:
      train.perceptual_opt: {<<: *texture, grid_weight: 0}
  Random T 700:
    options:
      train.perceptual_opt: {<<: *texture, lr: 0}
  All layers 700:
    options:
      train.perceptual_opt: {<<: *texture, layers: [1, 2, 3]}
  No local means 700:
    options:
      imports: &ablated [options/published/imdn.py, scripts/benchmarks/ablated_loss.py]
      train.perceptual_opt: {type: AblatedLoss, without: local_means}
  No high-pass 700:
    options:
      imports: *ablated
      train.perceptual_opt: {type: AblatedLoss, without: high_pass}
  Half resolution 700:
    options:
      imports: *ablated
      train.perceptual_opt: {type: AblatedLoss, without: full_resolution}
  Color 700:
    options:
      imports: *ablated
      train.perceptual_opt: {type: AblatedLoss, without: gray}
  No flips 700:
    options:
      imports: *ablated
      train.perceptual_opt: {type: AblatedLoss, without: flips}
  No contrast 700:
    options:
      imports: *ablated
      train.perceptual_opt: {type: AblatedLoss, without: contrast}
  L1 3000:
    options: &long
      train.total_iter: 3000
      train.scheduler.periods: [3000]
      logger.save_checkpoint_freq: 500
  Texture 3000:
    options: &fast
      <<: *long
      train.optim_g.lr: !!float 4e-4
      train.perceptual_opt: *texture
  No decay 3000:
    options:
      <<: *fast
      imports: *ablated
      train.perceptual_opt: {type: AblatedLoss, without: decay}
  Pointwise 3000:
    options:
      <<: *fast
      train.perceptual_opt: *pointwise
  Texture 10000:
    options:
      <<: *fast
      train.total_iter: 10000
      train.scheduler.periods: [10000]
      logger.save_checkpoint_freq: 1000
  Texture 30000:
    options:
      <<: *fast
      train.total_iter: 30000
      train.scheduler.periods: [30000]
      logger.save_checkpoint_freq: 2500
  Paper 3000:
    options:
      <<: *long
      model_type: DiscriminativeSpaceModel
      host_model: SRModel
      network_t: {type: LossNetT, color_init_scale: 1.0}
      train.init_t_iters: 1000
      train.total_iter: 4000
      train.optim_t: &adam {type: Adam, lr: !!float 1e-4, betas: [0.9, 0.99]}
      train.scheduler_t: {type: MultiStepLR, milestones: [1000000], gamma: 0.5}
      train.pixel_opt: {type: HuberLoss, delta: 0.01}
      train.discriminative_opt: {radius: 0, random_shift: 16}
  VGG 3000:  # Real-ESRGAN's layer weights, at the last convolution of each block of VGG16
    options: &vgg
      <<: *long
      imports: [options/published/imdn.py, scripts/benchmarks/bf16_baselines.py]
      train.perceptual_opt:
        type: Bf16PerceptualLoss
        vgg_type: vgg16
        layer_weights: {conv1_2: 0.1, conv2_2: 0.1, conv3_3: 1, conv4_3: 1, conv5_3: 1}
  VGG and GAN 3000:  # Real-ESRGAN's discriminator and adversarial weight
    options:
      <<: *vgg
      model_type: SRGANModel
      network_d: {type: Bf16UNetDiscriminator, num_in_ch: 3, num_feat: 64}
      train.optim_d: *adam
      train.gan_opt: {type: GANLoss, gan_type: vanilla, loss_weight: 0.1}

measure:
  test: options/published/test_IMDN_photos.yml
  metrics: [psnr]
  protocol: {skip_frames: 0}
