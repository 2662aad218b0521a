# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune BasicSR's official BasicVSR (x4) with the learned loss. The samples are small enough for a CPU,
# and too short to keep the recurrence stable, so only the reconstruction layers are trained.
# Prepare the datasets: dlvr data prepare CLIPS datasets/clips.lmdb --degradation BI
name: train_BasicVSR_LearnedLoss
imports: [options/published/basicvsr_head.py]
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: ClipDataset
    dataroot_gt: datasets/clips.lmdb
    dataroot_lq: datasets/clips_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 4
    gt_size: 132  # the flow network requires inputs larger than 32 pixels
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: BasicVSRHead
  num_feat: 64
  num_block: 30
  bfloat16: false  # true is faster on hardware with bfloat16 instructions

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 2e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 1e-5
  total_iter: 3000
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  use_tb_logger: false
