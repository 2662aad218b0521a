# yaml-language-server: $schema=../../schema.json
# Fine-tune EDVR-M for deblurring on DVD with the paper's method and schedule.
# Differences: the paper trains EDVR only on REDS.
# This file has not been run at full size. docs/results.md compares smaller runs with the paper.
name: train_EDVR_M_deblur_DVD_DiscriminativeSpace
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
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
    gt_size: 128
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

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts
  norm: batch  # batch, frozen, or sync (synchronized across processes, GPU only)

path:
  pretrain_network_g: experiments/pretrain_EDVR_M_deblur_DVD/models/net_g_latest.pth
  param_key_g: params_ema  # the weights that validation and dlvr test use
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:  # G counts from the end of init_t_iters; T counts from iteration 1, and can have its own scheduler_t
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  init_t_iters: 100000  # iterations that train only T
  total_iter: 130000  # includes 30000 iterations of alternating T and G training
  warmup_iter: -1

  pixel_opt:
    type: HuberLoss
    loss_weight: 1.0
    delta: 0.01
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 1.0
    layers: [1, 2, 3, 4]
    delta: 0.01
    radius: 1
    relation_distance: elementwise  # or mean
    fake: mixed  # or generated
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint
    random_shift: 0  # as in the paper; docs/train.md#reduce-the-grid has an alternative

val:
  val_freq: !!float 5e3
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
  save_checkpoint_freq: !!float 5e3
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~
