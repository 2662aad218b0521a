# yaml-language-server: $schema=../../schema.json
# Fine-tune the reconstruction layers of the official BasicVSR (x4) on REDS with LearnedPerceptualLoss.
# docs/learned_loss.md has the commands. Training and validation fit in 8 GiB.
# The losses, layers and learning rate come from the video benchmark (docs/results.md), which trains on small crops of
# DAVIS. This file trains longer to reduce the mosaic, and has not been run on REDS.
# The propagation layers are frozen, because training them in a short run makes the result look worse.
name: train_BasicVSR_REDS_LearnedLoss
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
    gt_size: 192
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 6
    batch_size_per_gpu: 4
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
  type: BasicVSRHead  # BasicVSR with frozen flow and propagation; its weights also load as BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: ~  # the pretrained weights contain the flow network

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 4e-4
    weight_decay: 0
    betas: [0.9, 0.99]

  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 4e-5

  total_iter: 3000  # keep it equal to the period above
  warmup_iter: 20
  fix_flow: ~
  flow_lr_mul: 1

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
