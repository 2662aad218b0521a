# yaml-language-server: $schema=../../schema.json
# Pretrain FRVSR (x4, BD), the TecoGAN generator, with a pixel loss and a short schedule (minutes instead of days).
# Next step: train_TecoGAN_small_DiscriminativeSpace.yml.
# Prepare the dataset: dlvr data prepare CLIPS datasets/small.lmdb
name: pretrain_FRVSR_small
model_type: FRVSRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: small
    type: ClipDataset
    dataroot_gt: datasets/small.lmdb
    degradation: BD  # applied to the ground truth on the fly
    io_backend:
      type: lmdb

    num_frame: 10
    gt_size: 128
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true
    moving_first_frame: 0.3
    moving_first_frame_step: 4

    num_worker_per_gpu: 1
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20


network_g:
  type: FRNet
  num_feat: 64
  num_block: 10
  upscale: 4
  degradation: BD

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 5e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [1600]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 1600
  warmup_iter: -1
  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean
  warp_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  keep_last: 2
  use_tb_logger: true
