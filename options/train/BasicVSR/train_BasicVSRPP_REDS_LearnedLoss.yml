# yaml-language-server: $schema=../../schema.json
# Fine-tune the reconstruction layers of MMagic's BasicVSR++ (x4) on REDS with LearnedPerceptualLoss.
# docs/train.md describes the data, and docs/generators.md the weights. Training and validation fit in 8 GiB.
# This file has not run with the official weights. It follows the BasicVSR recipe, at a lower learning rate
# because it trains more layers.
name: train_BasicVSRPP_REDS_LearnedLoss
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto  # with several GPUs, use scripts/dist_train.sh; otherwise, the first GPU computes the whole loss
manual_seed: 0

datasets:
  train:
    name: REDS
    type: REDSRecurrentDataset
    dataroot_gt: datasets/REDS/train_sharp.lmdb
    dataroot_lq: datasets/REDS/train_sharp_bicubic_X4.lmdb
    meta_info_file: datasets/REDS/train_sharp.lmdb/meta_info_clips.txt
    val_partition: REDS4  # the official weights were trained on all other clips
    test_mode: False
    io_backend:
      type: lmdb

    num_frame: 15
    gt_size: 256  # the smallest that BasicVSR++ accepts
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 6
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

  val:
    name: REDS4
    type: VideoRecurrentTestDataset
    dataroot_gt: datasets/REDS4/GT
    dataroot_lq: datasets/REDS4/BIx4

    cache_data: true
    io_backend:
      type: disk

    num_frame: -1

network_g:
  type: BasicVSRPlusPlus
  mid_channels: 64
  num_blocks: 7
  is_low_res_input: true
  spynet_path: ~  # the pretrained weights contain the flow network

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/basicvsr_plusplus_c64n7_8x1_600k_reds4_20210217-db622b2f.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-4
    weight_decay: 0
    betas: [0.9, 0.99]

  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 1e-5

  total_iter: 3000  # keep it equal to the period above
  warmup_iter: 20
  freeze_g: all_but_reconstruction

  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
    reduction: mean
  perceptual_opt:
    type: LearnedPerceptualLoss
    recipe: antialiased

val:
  val_freq: 1000
  save_img: false
  chunk_frames: 30  # to fit in 8 GiB; published scores use whole clips (~)
  skip_frames: 2
  missing: leave-out  # if the LPIPS weights cannot be downloaded, continue without LPIPS
  metrics:
    lpips:
      type: calculate_lpips
      weights: ~  # or a local copy of torchvision's AlexNet weights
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
  save_checkpoint_freq: 500
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~

dist_params:
  backend: nccl

find_unused_parameters: false
