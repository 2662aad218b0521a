# yaml-language-server: $schema=../schema.json
# Fine-tune the reconstruction layers of BasicSR's official BasicVSR (x4) with the learned loss, on cached
# features. This is for CPUs. On a GPU, use train_BasicVSR_REDS_LearnedLoss.yml.
# Run it with: python scripts/benchmarks/quality/studies.py on_video loss
name: train_BasicVSR_clean
imports: [options/published/basicvsr_cache.py]
model_type: VideoRecurrentModel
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

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 4e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [1000]
    restart_weights: [1]
    eta_min: !!float 4e-5
  total_iter: 1000
  warmup_iter: 20
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  use_tb_logger: false
