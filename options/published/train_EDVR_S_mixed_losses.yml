# yaml-language-server: $schema=../schema.json
# Fine-tune all layers of edvr-s-pixel in the stock EDVRModel, with the paper's losses and the bundled T.
# Run it with: python scripts/benchmarks/quality/run.py short_edvr 'Frozen T'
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
    gt_size: 80
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 1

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
  channels_last: true
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 800
  pixel_opt:
    type: HuberLoss
  perceptual_opt:
    type: DiscriminativeSpaceLoss

logger:
  print_freq: 100
  save_checkpoint_freq: 400
  use_tb_logger: false
