# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune PCARN-M's published L1 weights on clean photographs. scripts/benchmarks/quality/studies.py against_gan
# downloads the images and weights, trains the cases with 3,000 iterations, and compares them with the GAN weights of
# PCARN-M's authors.
name: clean_PCARN
base: options/published/train_PCARN_clean.yml
seeds: [0]
reference: L1

options:
  train.channels_last: true

cases:
  L1: {}
  Ours:
    options:
      train.perceptual_opt: &ours {type: LearnedPerceptualLoss}
  Excess:
    options:
      train.perceptual_opt: {<<: *ours, excess_weight: 20}
  ResNet-18:
    options:
      train.perceptual_opt: {<<: *ours, backbone: resnet18}
  Texture:
    options:
      train.perceptual_opt: {<<: *ours, recipe: texture}
  Learned only:
    options:
      imports: &rivals [options/published/pcarn.py, scripts/benchmarks/backbone_rivals.py]
      train.perceptual_opt: {type: PartialBackboneLoss, only: learned}
  Frozen only:
    options: &frozen
      imports: *rivals
      train.perceptual_opt: {type: PartialBackboneLoss, only: frozen}
  Frozen and PatchGAN:  # Real-ESRGAN's adversarial weight
    options:
      <<: *frozen
      model_type: SRGANModel
      network_d: {type: PatchGAN}
      train.optim_d: &adam {type: Adam, lr: !!float 4e-4, betas: [0.9, 0.99]}
      train.gan_opt: &gan {type: GANLoss, gan_type: vanilla, loss_weight: 0.1}
  VGG and GAN:  # Real-ESRGAN's discriminator and weights, at the last convolution of each block of VGG16
    options:
      model_type: SRGANModel
      network_d: {type: UNetDiscriminatorSN, num_in_ch: 3, num_feat: 64}
      train.optim_d: *adam
      train.gan_opt: *gan
      train.perceptual_opt:
        type: PerceptualLoss
        vgg_type: vgg16
        layer_weights: {conv1_2: 0.1, conv2_2: 0.1, conv3_3: 1, conv4_3: 1, conv5_3: 1}
  L1 3000:
    options: &longer
      train.total_iter: 3000
      train.scheduler.periods: [3000]
      logger.save_checkpoint_freq: 500
  Ours 3000:
    options:
      <<: *longer
      train.perceptual_opt: *ours
  Ours 15000:
    options:
      train.total_iter: 15000
      train.scheduler.periods: [15000]
      logger.save_checkpoint_freq: 1500
      train.perceptual_opt: *ours

measure:
  test: options/published/test_PCARN_clean.yml
  metrics: [psnr]
  protocol: {skip_frames: 0}
