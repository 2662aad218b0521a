# yaml-language-server: $schema=../../schema.json
# Pretrain STFAN for deblurring on DVD with a pixel loss. The settings follow the official code, with these differences:
# - The optimizer steps once per clip, on the mean loss of its 20 frames. The original steps after every frame.
# - There is no perceptual loss (originally VGG19 with weight 0.01), because BasicSR's only supports single frames.
# - Crops are square, and use_rot also swaps height and width.
# - No noise is added to the blurry frames (originally a standard deviation of 0.0001).
name: pretrain_STFAN_deblur_DVD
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

    num_frame: 20
    gt_size: 320  # the original uses 320 x 448
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true
    color_jitter:
      brightness: 0.2
      contrast: 0.15
      saturation: 0.3
      hue: 0.1
    permute_channels: true

    num_worker_per_gpu: 4
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20
    prefetch_mode: ~

  val:
    name: DVD
    type: ClipTestDataset
    dataroot_gt: datasets/DVD/test/GT
    dataroot_lq: datasets/DVD/test/input
    num_frame: -1  # whole clips

network_g:
  type: STFAN
  num_in_ch: 3
  num_feat: 32
  detach: true  # no gradients across frames, as in the official code

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 1e-4
    weight_decay: 0
    betas: [0.9, 0.999]
  scheduler:  # after 80, 160 and 250 of 400 epochs, with 277 clips per epoch
    type: MultiStepLR
    milestones: [22160, 44320, 69250]
    gamma: 0.1

  total_iter: 110800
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
