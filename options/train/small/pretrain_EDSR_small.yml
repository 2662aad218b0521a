# yaml-language-server: $schema=../../schema.json
# Pretrain a small EDSR (x4), a single-image network, with a pixel loss. Takes an hour on one CPU core.
# Next step: train_EDSR_small_DiscriminativeSpace.yml.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: pretrain_EDSR_small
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
    batch_size_per_gpu: 8
    dataset_enlarge_ratio: 20

network_g:
  type: EDSR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 32
  num_block: 8
  upscale: 4
  res_scale: 1
  img_range: 255.
  rgb_mean: [0.4488, 0.4371, 0.4040]

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 1e-3
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [8000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 8000
  warmup_iter: -1
  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  keep_last: 2
  use_tb_logger: true
