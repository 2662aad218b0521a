# yaml-language-server: $schema=../../schema.json
# Fine-tune EDVR-M for deblurring on DVD with LearnedPerceptualLoss, after pretrain_EDVR_M_deblur_DVD.yml.
# docs/paper_experiments.md describes the data and the weights.
# The losses and the learning rate come from the deblurring benchmark on DMPHN (docs/results_appendix.md).
# The loss can sharpen the remaining streaks, so compare the frames. It has not been measured with EDVR.
name: train_EDVR_M_deblur_DVD_LearnedLoss
model_type: EDVRModel
scale: 1
num_gpu: auto  # with several GPUs, use scripts/dist_train.sh; otherwise, the first GPU computes the whole loss
manual_seed: 10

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
    dataset_enlarge_ratio: 200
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
  pretrain_network_g: experiments/pretrain_EDVR_M_deblur_DVD/models/net_g_latest.pth
  param_key_g: params_ema  # the weights that validation and dlvr test use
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
  tsa_iter: ~  # these weights already have a trained TSA module
  dcn_lr_mul: 0.25  # keeps the offsets of the deformable convolutions stable

  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
    reduction: mean  # EDVR's usual sum would drown the perceptual loss
  perceptual_opt:
    type: LearnedPerceptualLoss
    recipe: backbone  # with the excess penalty, it is rated more natural than the default on blur (model-labelled)
    excess_weight: 20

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
