# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune a small STFAN for deblurring with the paper's method on the demo clips.
# The loss network T is trained for 80 iterations, followed by 130 iterations of alternating training.
# See docs/paper_experiments.md for the differences from the paper.
# Measured speed on one CPU core: 0.3 s per iteration for T only, 0.6 s for alternating training.
name: demo_STFAN_2_discriminative_space
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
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
  type: STFAN
  num_feat: 8

network_t:
  type: LossNetT

path:
  pretrain_network_g: experiments/demo_STFAN_1_pretrain/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.846
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:  # for G; counts from the start of alternating training
    type: CosineAnnealingRestartLR
    periods: [130]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 210
  init_t_iters: 80
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 10.0
    delta: 0.01
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 1.0
    layers: [1, 2, 3, 4]
    delta: 0.01
    radius: 1
    random_shift: 16

logger:
  print_freq: 10
  save_checkpoint_freq: !!float 1e9
  use_tb_logger: true
