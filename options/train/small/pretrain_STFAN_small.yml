# yaml-language-server: $schema=../../schema.json
# Pretrain a small STFAN with a pixel loss. Takes 1.5 hours.
# Training starts from a network that was first trained to remove Gaussian blur. When trained from scratch, the network
# only learned to copy its input.
# Next step: train_STFAN_small_DiscriminativeSpace.yml.
# Prepare the training datasets:
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation motion_blur --blur-frames 3
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation BD --scale 1
# Train the starting network:
#   python -m basicsr.train -opt options/train/small/pretrain_STFAN_small.yml \
#     --force_yml name=pretrain_STFAN_sharpen_small \
#     datasets:train:dataroot_lq=datasets/small_sharp_BD.lmdb path:pretrain_network_g=~ \
#     'train:scheduler:periods=[600]' train:total_iter=600
name: pretrain_STFAN_small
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
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 20

network_g:
  type: STFAN
  num_feat: 16
  detach: true  # no gradients across frames, as in the official code

path:
  pretrain_network_g: experiments/pretrain_STFAN_sharpen_small/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 5e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3200]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 3200
  warmup_iter: -1
  pixel_opt:
    type: MSELoss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  keep_last: 2
  use_tb_logger: true
