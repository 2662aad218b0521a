# yaml-language-server: $schema=../../schema.json
# Fine-tune BasicSR's official EDVR-M (x4) in the stock EDVRModel, with the paper's content, relation and Huber losses.
# REDSRecurrentDataset returns the whole ground-truth window, which the relation loss requires.
# To train with DLVR_PATCHES=0, pass --codec png to prepare_reds.sh. On a CPU, also pass --force_yml 'val=~'.
# Differences from the paper: T is the bundled network and stays frozen, its input is shifted and flipped at random, and
# the run is short, at a higher learning rate. These settings were measured on a smaller EDVR with other data and a
# batch size of 2 (docs/results.md#what-does-mixing-give).
# Download the weights first: dlvr models --download edvr-m-reds
# This file has run only for a few iterations, with random weights and a small stand-in for the data.
name: train_EDVR_M_x4_SR_REDS4_mixed_losses
model_type: EDVRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  train:
    name: REDS
    type: REDSRecurrentDataset
    dataroot_gt: datasets/REDS/train_sharp.lmdb
    dataroot_lq: datasets/REDS/train_sharp_bicubic_X4.lmdb
    meta_info_file: datasets/REDS/train_sharp.lmdb/meta_info_clips.txt
    val_partition: REDS4  # the official weights were trained on all other clips
    test_mode: false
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
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

  val:
    name: REDS4
    type: VideoTestDataset
    dataroot_gt: datasets/REDS4/GT
    dataroot_lq: datasets/REDS4/BIx4
    io_backend:
      type: disk
    cache_data: false
    num_frame: 5
    padding: reflection_circle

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
  hr_in: false
  with_predeblur: false
  with_tsa: true

path:
  pretrain_network_g: experiments/pretrained_models/EDVR/EDVR_M_x4_SR_REDS_official-32075921.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  total_iter: 800  # the generator can exploit a frozen T in a longer run
  warmup_iter: -1

  pixel_opt:
    type: HuberLoss
  perceptual_opt:
    type: DiscriminativeSpaceLoss  # ContentMatchingLoss plus RelationMatchingLoss
    path: ~  # the bundled T, or a net_t_*.pth

val:  # BasicSR's own validation supports these options. The test file adds LPIPS and tOF.
  val_freq: 400
  save_img: false
  metrics:
    psnr:
      type: calculate_psnr
      crop_border: 8
      test_y_channel: false

logger:
  print_freq: 100
  save_checkpoint_freq: 400
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~
