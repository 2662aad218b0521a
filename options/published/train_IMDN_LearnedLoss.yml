# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune IMDN, a published single-image network (x4), with the learned loss.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: train_IMDN_LearnedLoss
imports: [options/published/imdn.py]  # a custom class
model_type: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: small
    type: ClipDataset
    dataroot_gt: datasets/small.lmdb
    dataroot_lq: datasets/small_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 1
    gt_frames: middle
    gt_size: 96
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 1
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: IMDN

path:
  pretrain_network_g: experiments/pretrained_models/imdn_x4.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [700]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 700
  warmup_iter: -1
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss
    loss_weight: 1.0

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  keep_last: 2
  use_tb_logger: true
