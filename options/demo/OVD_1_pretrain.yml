# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Pretrain a small STRCNN (the OVD network) for deblurring with a pixel loss on the demo clips.
# Measured speed on one CPU core: 0.13 s per iteration.
name: demo_OVD_1_pretrain
model_type: VideoRecurrentModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    degradation: motion_blur
    exclude_clips: ['000']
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
  type: STRCNN
  num_feat: 16
  num_block: 2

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
    periods: [700]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 700
  warmup_iter: -1
  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 10
  save_checkpoint_freq: !!float 1e9
  use_tb_logger: true
