# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# The first phase of train_BasicVSR_paper.yml: train only T, on the cached outputs of the official BasicVSR.
name: train_BasicVSR_paper_T
imports: [options/published/basicvsr_cache.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: CachedBasicVSRDataset
    dataroot_gt: datasets/paper_clips_cache

    num_frame: 3
    gt_size: 128
    restored: true
    by_length: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: AlreadyRestored

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: ~

train:
  optim_g:
    type: Adam
    lr: !!float 1e-5
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-5
    betas: [0.9, 0.99]
    fused: true
  scheduler:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 100000  # iterations that train only T
  total_iter: 100000
  pixel_opt:
    type: HuberLoss
    delta: 0.01

logger:
  print_freq: 500
  save_checkpoint_freq: 2500
  keep_last: 2
  use_tb_logger: false
