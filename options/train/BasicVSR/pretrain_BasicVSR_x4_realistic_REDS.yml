# yaml-language-server: $schema=../../schema.json
# Pretrain BasicVSR (x4), a recurrent network, with a pixel loss for real-world video with unknown degradations.
# Prepare the training and validation datasets:
#   dlvr data prepare datasets/REDS/train_sharp datasets/REDS/train_sharp.lmdb
#   dlvr data prepare datasets/REDS/val_sharp datasets/REDS/val_sharp.lmdb --degradation realistic --preset real_basicvsr
name: pretrain_BasicVSR_x4_realistic_REDS
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  train:
    name: REDS
    type: ClipDataset
    dataroot_gt: datasets/REDS/train_sharp.lmdb
    degradation:  # randomized per sample; or precompute it (dlvr data prepare --degradation realistic) and set dataroot_lq
      type: realistic
      preset: real_basicvsr
    io_backend:
      type: lmdb

    num_frame: 15
    gt_size: 256
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 6
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

  val:
    name: REDSofficial
    type: ClipTestDataset
    dataroot_gt: datasets/REDS/val_sharp.lmdb
    dataroot_lq: datasets/REDS/val_sharp_realisticx4.lmdb
    num_frame: -1  # whole clips

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: experiments/pretrained_models/flownet/spynet_sintel_final-3d2a1287.pth

path:
  pretrain_network_g: ~
  strict_load_g: true
  resume_state: ~

train:  # follows BasicSR's BasicVSR recipe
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
