# yaml-language-server: $schema=../schema.json
# The demo: fine-tune edvr-s-pixel with the paper's method, on a much shorter schedule (docs/tutorial.md).
# T starts from the bundled T, so the run gets its tuned defaults, which are our best measured settings and are not in
# the paper (docs/train.md#skip-ts-initial-phase).
name: demo_train_paper
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo_video/train.lmdb
    dataroot_lq: datasets/demo_video/train_BIx4.lmdb
    exclude_clips: [chelsea_slow, chelsea_fast]  # held out for validation
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 96
    random_reverse: true
    use_hflip: true
    use_rot: true
    permute_channels: true  # prevents a color cast

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

  val:
    name: demo
    type: ClipTestDataset
    dataroot_gt: datasets/demo_video/train.lmdb
    dataroot_lq: datasets/demo_video/train_BIx4.lmdb
    clips: [chelsea_fast]
    max_frames: 3
    num_frame: 5

network_g:
  type: EDVR
  num_feat: 32
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 16
  num_frame: 5
  center_frame_idx: ~

network_t:
  type: LossNetT

path:
  pretrain_network_g: edvr-s-pixel
  pretrain_network_t: bundled_t  # a trained T needs no initial phase

train:
  freeze_g: all_but_reconstruction  # skips the slow backward pass of the alignment
  ema_decay: 0.95
  optim_g:
    type: Adam
    lr: !!float 3e-4
    betas: [0.9, 0.99]
  scheduler:  # for G; counts from the start of alternating training
    type: CosineAnnealingRestartLR
    periods: [320]
    restart_weights: [1]
    eta_min: !!float 1e-4
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 320
  init_t_iters: 0
  warmup_iter: 10
  pixel_opt:
    type: HuberLoss

val:
  val_freq: 200
  save_img: false
  missing: leave-out  # if the LPIPS weights cannot be downloaded, continue without LPIPS
  metrics:
    lpips:
      type: calculate_lpips
      weights: ~  # or a local copy of torchvision's AlexNet weights
    psnr:
      type: calculate_psnr_fast
      crop_border: 8

logger:
  print_freq: 10
  save_checkpoint_freq: 150
  use_tb_logger: true
