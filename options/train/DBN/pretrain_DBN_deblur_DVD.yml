# yaml-language-server: $schema=../../schema.json
# Train DBN for deblurring on DVD with a pixel loss.
# The official code has no training script. The settings are second-hand reports of the DBN paper and are unverified.
# The input frames are not aligned, which is one of the variants in that paper.
name: pretrain_DBN_deblur_DVD
model_type: VideoBaseModel
scale: 1
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  train:
    name: DVD
    type: ClipDataset
    dataroot_gt: datasets/DVD/train_GT.lmdb
    dataroot_lq: datasets/DVD/train_input.lmdb
    io_backend:
      type: lmdb

    num_frame: 5
    gt_frames: middle
    gt_size: 128
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 4
    batch_size_per_gpu: 64
    dataset_enlarge_ratio: 800
    prefetch_mode: ~

  val:
    name: DVD
    type: ClipTestDataset
    dataroot_gt: datasets/DVD/test/GT
    dataroot_lq: datasets/DVD/test/input
    num_frame: 5
    padding: replicate

network_g:
  type: DBN
  num_in_ch: 3
  num_feat: 64
  sigmoid: true
  norm_eps: !!float 1e-3

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 5e-3
    weight_decay: 0
    betas: [0.9, 0.999]
  scheduler:
    type: MultiStepLR
    milestones: [24000, 32000, 40000, 48000, 56000, 64000, 72000]
    gamma: 0.5

  total_iter: 80000
  warmup_iter: -1

  pixel_opt:
    type: MSELoss
    loss_weight: 1.0
    reduction: mean

val:
  val_freq: !!float 5e3
  save_img: false
  skip_frames: 2
  metrics:
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
    ssim:
      type: calculate_ssim_fast
      crop_border: 8
      test_y_channel: false
    tof:
      type: calculate_tof

logger:
  print_freq: 100
  save_checkpoint_freq: !!float 5e3
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~
