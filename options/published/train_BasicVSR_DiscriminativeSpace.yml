# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune BasicSR's official BasicVSR (x4) with the paper's method. It trains the same layers on the same data as
# train_BasicVSR_LearnedLoss.yml.
# Prepare the datasets: dlvr data prepare CLIPS datasets/clips.lmdb --degradation BI
name: train_BasicVSR_DiscriminativeSpace
imports: [options/published/basicvsr_head.py]
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: ClipDataset
    dataroot_gt: datasets/clips.lmdb
    dataroot_lq: datasets/clips_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 4
    gt_size: 132  # the flow network requires inputs larger than 32 pixels
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: BasicVSRHead
  num_feat: 64
  num_block: 30
  bfloat16: false  # true is faster on hardware with bfloat16 instructions

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 1e-5
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 3000  # iterations that train only T
  total_iter: 6000
  pixel_opt:
    type: HuberLoss
    delta: 0.01
  discriminative_opt:
    random_shift: 16

logger:
  print_freq: 50
  save_checkpoint_freq: 500
  use_tb_logger: false
