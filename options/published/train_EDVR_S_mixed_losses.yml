# yaml-language-server: $schema=../schema.json
# Fine-tune all layers of edvr-s-pixel in the stock EDVRModel, with the paper's three losses and a frozen T.
# Run it with: python scripts/bundled_model/edvr_s/paper_losses.py mixed_edvr
name: train_EDVR_S_mixed_losses
model_type: EDVRModel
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

path:
  pretrain_network_g: edvr-s-pixel

train:
  optim_g:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  total_iter: 2000
  warmup_iter: -1

  pixel_opt:
    type: HuberLoss
    loss_weight: 50.0  # lower weights cause strong strokes and false outlines
    delta: 0.01
  perceptual_opt:
    type: DiscriminativeSpaceLoss  # ContentMatchingLoss plus RelationMatchingLoss
    path: ~  # the bundled T, or a net_t_*.pth
    random_shift: 16  # reduces grid artifacts
    content_weight: 1.0
    relation_weight: 1.0
    radius: 1
    layers: [1, 2, 3, 4]
    delta: 0.01

val:
  val_freq: 1000
  save_img: false
  metrics:
    psnr:
      type: calculate_psnr
      crop_border: 8
      test_y_channel: false

logger:
  print_freq: 100
  save_checkpoint_freq: 250
  use_tb_logger: false
