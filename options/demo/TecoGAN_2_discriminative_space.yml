# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune a small TecoGAN generator (x4, BD) with the paper's method on the demo clips.
# The loss network T is trained for 100 iterations, followed by 150 iterations of alternating training.
# See docs/paper_experiments.md for the differences from the paper.
# Measured speed on one CPU core: 0.3 s per iteration for T only, 0.5 s for alternating training.
name: demo_TecoGAN_2_discriminative_space
model_type: DiscriminativeSpaceModel
host_model: FRVSRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    degradation: BD
    exclude_clips: ['000']
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 64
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
  num_feat: 16
  num_block: 3
  degradation: BD

network_t:
  type: LossNetT

path:
  pretrain_network_g: experiments/demo_TecoGAN_1_pretrain/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.867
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
    periods: [150]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 250
  init_t_iters: 100
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 10.0
    delta: 0.01
  warp_opt:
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
