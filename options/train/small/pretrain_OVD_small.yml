# yaml-language-server: $schema=../../schema.json
# Pretrain STRCNN (the OVD network) with a pixel loss. Takes 1.5 hours.
# Next step: train_OVD_small_DiscriminativeSpace.yml.
# Prepare the training datasets:
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation motion_blur --blur-frames 3
name: pretrain_OVD_small
model_type: VideoRecurrentModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: small
    type: ClipDataset
    dataroot_gt: datasets/small_sharp.lmdb
    dataroot_lq: datasets/small_sharp_motion_blur.lmdb
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 64
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 1
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20


network_g:
  type: STRCNN
  num_feat: 16
  num_block: 4
  batch_norm: false  # batch statistics are unreliable with small batches and cause color errors
  border: blended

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
    periods: [14400]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 14400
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
