# yaml-language-server: $schema=../../schema.json
# Pretrain FRVSR (x4), the TecoGAN generator, for real-world video with unknown degradations.
# The other settings are the same as for BD degradation.
# Prepare the training and validation datasets:
#   dlvr data prepare datasets/REDS/train_sharp datasets/REDS/train_sharp.lmdb
#   dlvr data prepare datasets/REDS/val_sharp datasets/REDS/val_sharp.lmdb --degradation realistic --preset real_basicvsr
name: pretrain_FRVSR_x4_realistic_REDS
model_type: FRVSRModel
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

    num_frame: 10
    gt_size: 128
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true
    moving_first_frame: 0.3
    moving_first_frame_step: 4

    num_worker_per_gpu: 4
    batch_size_per_gpu: 4  # on one GPU; the published setup uses two GPUs with 2 samples each
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

  val:
    name: REDSofficial
    type: ClipTestDataset
    dataroot_gt: datasets/REDS/val_sharp.lmdb
    dataroot_lq: datasets/REDS/val_sharp_realisticx4.lmdb
    num_frame: -1  # whole clips

network_g:
  type: FRNet
  num_in_ch: 3
  num_feat: 64
  num_block: 10  # as in FRVSR and TecoGAN-PyTorch; the original TecoGAN uses 16
  upscale: 4
  degradation: BI  # assume the pixel alignment of bicubic downsampling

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
  scheduler:
    type: MultiStepLR
    milestones: [150000, 300000]
    gamma: 0.5

  total_iter: 400000
  warmup_iter: -1

  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean
    eps: !!float 1e-6
  warp_opt:  # loss between each low-quality frame and the flow-warped previous frame
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean
    eps: !!float 1e-6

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
