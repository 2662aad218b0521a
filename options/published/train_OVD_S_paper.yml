# yaml-language-server: $schema=../schema.json
# Fine-tune a small OVD for deblurring with the paper's method on a short schedule.
# Run it with: python scripts/benchmarks/quality/run.py deblurring
name: train_OVD_S_paper
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: filmed
    type: ClipDataset
    dataroot_gt: datasets/edvr_s/deblur/train/gt.lmdb
    dataroot_lq: datasets/edvr_s/deblur/train/lq.lmdb
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 64
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 1

  val:
    name: real_blur
    type: ClipTestDataset
    dataroot_gt: datasets/edvr_s/deblur/val/gt
    dataroot_lq: datasets/edvr_s/deblur/val/lq

network_g:
  type: STRCNN
  num_feat: 48
  batch_norm: false

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts

path:
  pretrain_network_g: ovd-s-pixel

train:
  freeze_g: [dtb, decoder.f]  # the pretraining does not use the recurrent state
  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float 1e-5  # 1e-4 undoes a part of the pretraining
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
    fused: true
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [2000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 1500
  total_iter: 3500
  pixel_opt:
    type: HuberLoss
    loss_weight: 3.0
    delta: 0.01
  discriminative_opt:
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint
    random_shift: 16

val:
  val_freq: 3500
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
