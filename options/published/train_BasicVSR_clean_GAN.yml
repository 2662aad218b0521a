# yaml-language-server: $schema=../schema.json
# The GAN baseline of train_BasicVSR_clean.yml, with twice its iterations. The discriminator and the loss weights
# are Real-ESRGAN's, at the last convolution of each block of VGG16.
# Run it with: python scripts/benchmarks/quality/studies.py on_video gan
name: train_BasicVSR_clean_GAN
imports: [options/published/basicvsr_cache.py]
model_type: VideoRecurrentGANModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: CachedBasicVSRDataset
    dataroot_gt: datasets/clean_clips_cache

    num_frame: 1
    gt_size: 96

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: CachedBasicVSR

network_d:
  type: UNetDiscriminatorSN
  num_in_ch: 3
  num_feat: 64

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 4e-4
    betas: [0.9, 0.99]
  optim_d:
    type: Adam
    lr: !!float 4e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [2000]
    restart_weights: [1]
    eta_min: !!float 4e-5
  total_iter: 2000
  warmup_iter: 20
  fix_flow: ~  # the network freezes its flow layers itself
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: PerceptualLoss
    vgg_type: vgg16
    layer_weights: {conv1_2: 0.1, conv2_2: 0.1, conv3_3: 1, conv4_3: 1, conv5_3: 1}
  gan_opt:
    type: GANLoss
    gan_type: vanilla
    loss_weight: 0.1

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  use_tb_logger: false
