# Fine-tune PCARN-M's published L1 weights on clean photographs. scripts/benchmarks/against_gan.sh downloads the images
# and weights, trains the last two cases, and compares them with the GAN weights of PCARN-M's authors.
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
      train.optim_d: {type: Adam, lr: !!float 4e-4, betas: [0.9, 0.99]}
      train.gan_opt: {type: GANLoss, gan_type: vanilla, loss_weight: 0.1}
  L1 3000:
    options: &longer
      train.total_iter: 3000
      train.scheduler.periods: [3000]
      logger.save_checkpoint_freq: 500
  Ours 3000:
    options:
      <<: *longer
      train.perceptual_opt: *ours

measure:
  test: options/published/test_PCARN_clean.yml
  metrics: [psnr]
  protocol: {skip_frames: 0}
