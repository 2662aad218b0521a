# yaml-language-server: $schema=../schema.json
# Train the reconstruction layers of basicvsr-learned with LearnedPerceptualLoss, on cached features.
# Run it with: python scripts/bundled_model/train_basicvsr.py basicvsr-learned
name: train_BasicVSR_zoo_learned
imports: [options/published/basicvsr_cache.py]
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: CachedBasicVSRDataset
    dataroot_gt: datasets/basicvsr_zoo/cache
    repeats: {reds_027: 6, gopro_0477: 6}  # they are longer than the 68 filmed photographs, and have real motion

    num_frame: 1
    gt_size: 96

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: CachedBasicVSR

path:
  pretrain_network_g: basicvsr-reds

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 4e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 4e-5
  total_iter: 3000
  warmup_iter: 20
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss
    recipe: antialiased

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  use_tb_logger: false
