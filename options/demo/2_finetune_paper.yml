# yaml-language-server: $schema=../schema.json
# Step 2 for the tiny EDVR, with the paper's method: train only the loss network T, then alternate.
# The settings differ from the paper's so that training takes minutes. options/README.md prepares the data.
name: demo_2_finetune_paper
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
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
    gt_size: 64
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true
    permute_channels: true  # prevents a color cast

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

network_t:
  type: LossNetT

path:
  pretrain_network_g: experiments/demo_1_pretrain/models/net_g_latest.pth
  pretrain_network_t: bundled_t  # a trained T needs no initial phase
  strict_load_g: true
  resume_state: ~

train:
  freeze_g: all_but_reconstruction  # skips the slow backward pass of the alignment
  ema_decay: 0.95
  optim_g:
    type: Adam
    lr: !!float 1e-3
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 2e-4
    betas: [0.9, 0.99]
  scheduler:  # for G; counts from the start of alternating training
    type: CosineAnnealingRestartLR
    periods: [250]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 260
  init_t_iters: 10
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 3.0  # reduces color drift; the paper uses 1
    delta: 0.01
  perceptual_opt:  # not in the paper; it removes the grid
    type: AntialiasingLoss
    loss_weight: 0.03
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 1.0
    layers: [1, 2, 3, 4]
    delta: 0.01
    radius: 1
    relation_distance: elementwise
    fake: mixed
    bn_statistics: joint
    random_shift: 16

val:
  val_freq: 150
  save_img: false
  pbar: false
  missing: leave-out  # if the LPIPS weights (233 MB) cannot be downloaded, continue without LPIPS
  metrics:
    lpips:
      type: calculate_lpips
      weights: ~  # or a local copy of torchvision's AlexNet weights
    psnr:
      type: calculate_psnr_fast
      crop_border: 8

logger:
  print_freq: 40
  save_checkpoint_freq: 150
  use_tb_logger: true
