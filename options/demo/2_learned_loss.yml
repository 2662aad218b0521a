# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Run 2_finetune_loss.yml on all training clips, without validation.
name: demo_2_learned_loss
model_type: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    dataroot_lq: datasets/demo/train_sharp_bicubic_X4.lmdb
    exclude_clips: ['000']
    io_backend:
      type: lmdb

    num_frame: 5
    gt_frames: middle
    gt_size: 64
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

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

path:
  pretrain_network_g: experiments/demo_1_pretrain/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 4e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [1000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 1000
  warmup_iter: -1
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss

logger:
  print_freq: 50
  save_checkpoint_freq: !!float 1e9
  use_tb_logger: true
