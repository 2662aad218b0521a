# yaml-language-server: $schema=../../schema.json
# Pretrain EDVR-M for deblurring on DVD, with equal input and output sizes (hr_in) and the predeblur module.
name: pretrain_EDVR_M_deblur_DVD
model_type: EDVRModel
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
    gt_size: 256
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 4
    batch_size_per_gpu: 4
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
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 64
  num_frame: 5
  deformable_groups: 8
  num_extract_block: 5
  num_reconstruct_block: 10
  center_frame_idx: ~
  hr_in: true
  with_predeblur: true
  with_tsa: true

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.999
  optim_g:
    type: Adam
    lr: !!float 4e-4
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [150000, 150000, 150000, 150000]
    restart_weights: [1, 1, 1, 1]
    eta_min: !!float 1e-7

  total_iter: 600000
  warmup_iter: -1
  dcn_lr_mul: 1

  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: sum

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
