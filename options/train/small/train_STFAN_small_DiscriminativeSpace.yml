# yaml-language-server: $schema=../../schema.json
# Fine-tune STFAN with the paper's method on a short schedule (minutes instead of days).
# See docs/paper_experiments.md for the differences from the paper.
# Prepare the training datasets:
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation motion_blur --blur-frames 3
name: train_STFAN_small_DiscriminativeSpace
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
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
    gt_size: 80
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

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts

path:
  pretrain_network_g: experiments/pretrain_STFAN_small/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.9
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
    periods: [200]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 250  # iterations that train only T
  total_iter: 450  # includes 200 iterations of alternating T and G training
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

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  keep_last: 2
  use_tb_logger: true
