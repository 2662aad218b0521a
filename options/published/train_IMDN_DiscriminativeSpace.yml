# yaml-language-server: $schema=../schema.json
# Fine-tune IMDN, a published single-image network (x4), with the paper's method. Training starts from the official
# weights.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: train_IMDN_DiscriminativeSpace
imports: [options/published/imdn.py]  # a custom class
model_type: DiscriminativeSpaceModel
host_model: SRModel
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

    num_frame: 3
    gt_size: 96
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 1
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: IMDN

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: experiments/pretrained_models/imdn_x4.pth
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
    periods: [700]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 750  # iterations that train only T
  total_iter: 1450  # includes 700 iterations of alternating T and G training
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 1.0
    delta: 0.01
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 1.0
    layers: [1, 2, 3, 4]
    delta: 0.01
    radius: 1
    random_shift: 16
  perceptual_opt:  # with random_shift, our best settings against the grid at 4x; the paper has neither
    type: AntialiasingLoss

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  keep_last: 2
  use_tb_logger: true
