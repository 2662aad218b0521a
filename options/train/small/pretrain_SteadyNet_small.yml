# yaml-language-server: $schema=../../schema.json
# Pretrain SteadyNet (x4), the architecture of the legacy models, with a pixel loss. Takes 30 minutes on one CPU core.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: pretrain_SteadyNet_small
model_type: VideoRecurrentModel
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

    num_frame: 7
    gt_size: 128
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true
    permute_channels: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 20

network_g:
  type: SteadyNet

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Muon
    lr: !!float 4e-3
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [4500]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 4500
  warmup_iter: 20
  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  keep_last: 2
  use_tb_logger: true
