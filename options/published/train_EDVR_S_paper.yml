# yaml-language-server: $schema=../schema.json
# Fine-tune all layers of edvr-s-pixel with the paper's method on a short schedule, plus AntialiasingLoss.
# Run it with: python scripts/bundled_model/edvr_s/build_model.py edvr-s-paper
name: train_EDVR_S_paper
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: filmed
    type: ClipDataset
    dataroot_gt: datasets/edvr_s/filmed.lmdb
    dataroot_lq: datasets/edvr_s/filmed_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 128
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 1

  val:
    name: DAVIS
    type: ClipTestDataset
    dataroot_gt: datasets/edvr_s/val_crops
    degradation: BI
    num_frame: 5
    padding: replicate

network_g:
  type: EDVR
  num_feat: 32
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 16
  num_frame: 5
  center_frame_idx: ~

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: edvr-s-pixel

train:
  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
    fused: true
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 1500
  total_iter: 4500
  dcn_lr_mul: 0.25  # keeps the offsets of the deformable convolutions stable
  pixel_opt:
    type: HuberLoss
    loss_weight: 3.0
    delta: 0.01
  perceptual_opt:  # not in the paper
    type: AntialiasingLoss
    loss_weight: 0.03
  discriminative_opt:
    random_shift: 16

val:
  val_freq: 1500
  save_img: true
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

logger:
  print_freq: 100
  save_checkpoint_freq: 500
  use_tb_logger: true
