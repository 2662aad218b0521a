# yaml-language-server: $schema=../schema.json
# Step 2 for the tiny EDVR, with the learned loss: add LearnedPerceptualLoss to BasicSR's own model class.
# options/README.md prepares the data.
name: demo_2_finetune_loss
model_type: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    dataroot_lq: datasets/demo/train_sharp_bicubic_X4.lmdb
    exclude_clips: ['000', '005', '007']  # 000 is held out; with the other two, gravel dominates the training data
    io_backend:
      type: lmdb

    num_frame: 5
    gt_frames: middle
    gt_size: 64
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

  val:
    name: demo
    type: ClipTestDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    dataroot_lq: datasets/demo/train_sharp_bicubic_X4.lmdb
    clips: ['005']
    max_frames: 3
    num_frame: 5

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 16
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 3
  with_tsa: false

path:
  pretrain_network_g: experiments/demo_1_pretrain/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  freeze_g: all_but_reconstruction  # skips the slow backward pass of the alignment
  ema_decay: 0.95
  optim_g:
    type: Adam
    lr: !!float 1e-3
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [400]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 400
  warmup_iter: -1
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss
    recipe: antialiased

val:
  val_freq: 150
  save_img: false
  pbar: false
  missing: leave-out  # if the LPIPS weights cannot be downloaded, continue without LPIPS
  metrics:
    lpips:
      type: calculate_lpips
      weights: ~  # or a local copy of torchvision's AlexNet weights
    psnr:
      type: calculate_psnr_fast
      crop_border: 8

logger:
  print_freq: 50
  save_checkpoint_freq: 150
  use_tb_logger: true
