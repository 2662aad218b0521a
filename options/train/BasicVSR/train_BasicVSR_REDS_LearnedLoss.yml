# yaml-language-server: $schema=../../schema.json
# Fine-tune the official BasicVSR (x4) on REDS with LearnedPerceptualLoss, using BasicSR's own VideoRecurrentModel.
# Only the lines marked CHANGED differ from BasicSR's train_BasicVSR_REDS.yml (Apache-2.0).
# The paths are relative to a checkout of BasicSR. Its learning rate and schedule were not tuned for this loss.
# Short runs at this rate and at 2.5e-5 looked worse than training only the reconstruction layers (docs/results.md).
# Look at the validation images, and check the result on long clips, because a recurrent network can become unstable.
name: train_BasicVSR_REDS_LearnedLoss  # CHANGED
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: REDS
    type: REDSRecurrentDataset
    dataroot_gt: datasets/REDS/train_sharp
    dataroot_lq: datasets/REDS/train_sharp_bicubic/X4
    meta_info_file: basicsr/data/meta_info/meta_info_REDS_GT.txt
    val_partition: REDS4  # the official weights were trained on all other clips
    test_mode: False
    io_backend:
      type: disk

    num_frame: 15
    gt_size: 256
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
    dataroot_lq: datasets/REDS4/sharp_bicubic

    cache_data: true
    io_backend:
      type: disk

    num_frame: -1

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: experiments/pretrained_models/flownet/spynet_sintel_final-3d2a1287.pth

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth  # CHANGED
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.999
  optim_g:
    type: Adam
    lr: !!float 2e-4
    weight_decay: 0
    betas: [0.9, 0.99]

  scheduler:
    type: CosineAnnealingRestartLR
    periods: [300000]
    restart_weights: [1]
    eta_min: !!float 1e-7

  total_iter: 300000
  warmup_iter: -1
  fix_flow: 5000
  flow_lr_mul: 0.125

  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean
  perceptual_opt:  # CHANGED
    type: LearnedPerceptualLoss  # CHANGED

val:
  val_freq: !!float 5e3
  save_img: false

  metrics:
    psnr:
      type: calculate_psnr
      crop_border: 0
      test_y_channel: false

logger:
  print_freq: 100
  save_checkpoint_freq: !!float 5e3
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~

dist_params:
  backend: nccl
  port: 29500

find_unused_parameters: true
