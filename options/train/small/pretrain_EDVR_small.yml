# yaml-language-server: $schema=../../schema.json
# Pretrain a small EDVR (x4) with a pixel loss. Takes an hour on one CPU core.
# Next step: train_EDVR_small_DiscriminativeSpace.yml.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: pretrain_EDVR_small
model_type: EDVRModel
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

    num_frame: 5
    gt_frames: middle
    gt_size: 64
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 1
    batch_size_per_gpu: 8
    dataset_enlarge_ratio: 20

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 32
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 4
  with_tsa: false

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
    periods: [4000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 4000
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
