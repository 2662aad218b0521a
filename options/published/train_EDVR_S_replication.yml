# yaml-language-server: $schema=../schema.json
# Fine-tune all layers of edvr-s-pixel with the loss and optimizer settings of the paper, as in
# options/train/EDVR/train_EDVR_M_x4_SR_REDS4_DiscriminativeSpace.yml. The generator and the dataset are smaller, the
# crops have 64 pixels instead of 128, and T's initial phase has 20,000 iterations instead of 100,000.
# Run it with: python scripts/benchmarks/quality/run.py models_edvr edvr-s-replication
name: train_EDVR_S_replication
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
    gt_size: 64
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 1

  val:
    name: DAVIS
    type: ClipTestDataset
    dataroot_gt: datasets/benchmark/DAVIS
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
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts
  norm: batch

path:
  pretrain_network_g: edvr-s-pixel

train:
  amp: bf16  # remove this line on hardware without bfloat16 instructions, where it is slow
  channels_last: true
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
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint
    random_shift: 0  # as in the paper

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
  save_checkpoint_freq: 1000
  use_tb_logger: true
