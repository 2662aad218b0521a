# yaml-language-server: $schema=../schema.json
# Fine-tune the tiny EDVR with the paper's method, on realistic degradations that simulate compressed phone video.
# First prepare the data of the tiny EDVR (options/README.md), and run 1_pretrain.yml.
name: demo_realistic
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    degradation:  # randomized for each sample
      type: realistic
      preset: phone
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
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 16
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 3
  with_tsa: false

network_t:
  type: LossNetT

path:
  pretrain_network_g: experiments/demo_1_pretrain/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.99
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
    periods: [350]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 500
  init_t_iters: 150
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 15.0  # reduces flicker; the paper uses 1
    delta: 0.01
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 1.0
    layers: [1, 2, 3, 4]
    delta: 0.01
    radius: 1
    relation_distance: elementwise
    fake: mixed
    bn_statistics: joint
    random_shift: 16
  perceptual_opt:  # with random_shift, our best settings against the grid at 4x; the paper has neither
    type: AntialiasingLoss

logger:
  print_freq: 10
  save_checkpoint_freq: !!float 1e9
  use_tb_logger: true
