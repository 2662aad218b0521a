# yaml-language-server: $schema=../../schema.json
# Pretrain STRCNN (the OVD network) for deblurring on DVD with a pixel loss.
# The authors' code is not public. The settings follow SimDeblur's DVD configuration, with these differences:
# - 64 features, as in the paper, instead of 32.
# - All 12 frames of a sample are restored, instead of the middle 8.
# - The 651 epochs are counted as 630 batches of 8 samples each.
name: pretrain_OVD_deblur_DVD
model_type: VideoRecurrentModel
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

    num_frame: 12
    gt_size: 256
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 4
    batch_size_per_gpu: 8
    dataset_enlarge_ratio: 100
    prefetch_mode: ~

  val:
    name: DVD
    type: ClipTestDataset
    dataroot_gt: datasets/DVD/test/GT
    dataroot_lq: datasets/DVD/test/input
    num_frame: -1  # whole clips

network_g:
  type: STRCNN
  num_in_ch: 3
  num_feat: 64
  num_block: 4
  batch_norm: true
  border: blended

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 2e-4
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:  # after 500, 600 and 620 epochs
    type: MultiStepLR
    milestones: [315000, 378000, 390600]
    gamma: 0.1

  total_iter: 410130
  warmup_iter: -1

  pixel_opt:
    type: CharbonnierLoss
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
