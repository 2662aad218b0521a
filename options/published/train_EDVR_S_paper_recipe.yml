# yaml-language-server: $schema=../schema.json
# Control: fine-tune all layers of edvr-s-pixel with the paper's losses and rate, but with the default loss network T.
# It has joint batch statistics and PyTorch's initialization, and the result has a colored grid.
# train_EDVR_S_replication.yml has the settings that we recommend for the paper's method.
# Run it with: python scripts/bundled_model/edvr_s/paper_losses.py recipe
name: train_EDVR_S_paper_recipe
model_type: DiscriminativeSpaceModel
host_model: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clean
    type: ClipDataset
    dataroot_gt: datasets/edvr_s/clean.lmdb
    dataroot_lq: datasets/edvr_s/clean_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 128
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 1

  val:
    name: DAVIS
    type: ClipTestDataset
    dataroot_gt: datasets/edvr_s/DAVIS_val
    degradation: BI
    num_frame: 5
    padding: reflection_circle

network_g:
  type: EDVR
  num_feat: 32
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 16
  center_frame_idx: ~

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run
  norm: batch

path:
  pretrain_network_g: edvr-s-pixel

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

  init_t_iters: 20000  # iterations that train only T
  total_iter: 50000  # includes 30000 iterations of alternating T and G training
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
    bn_statistics: joint  # or per_sequence
    random_shift: 0  # as in the paper; 16 reduces grid artifacts

val:
  val_freq: !!float 5e3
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
