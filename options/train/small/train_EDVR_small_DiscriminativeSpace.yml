# yaml-language-server: $schema=../../schema.json
# Fine-tune a small EDVR (x4) with the paper's method on a short schedule (minutes instead of days).
# See docs/paper_experiments.md for the differences from the paper.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: train_EDVR_small_DiscriminativeSpace
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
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
    gt_size: 96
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
  num_feat: 32
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 4
  with_tsa: false

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts

path:
  pretrain_network_g: experiments/pretrain_EDVR_small/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.9857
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
    periods: [1400]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 1500  # iterations that train only T
  total_iter: 2900  # includes 1400 iterations of alternating T and G training
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 9.0  # reduces flicker and grid artifacts; the paper uses 1
    delta: 0.01
  discriminative_opt:
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint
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
