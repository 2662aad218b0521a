# yaml-language-server: $schema=../schema.json
# Fine-tune PCARN-M (x4) on clean photographs with an L1 loss. The benchmark adds other losses.
name: train_PCARN_clean
imports: [options/published/pcarn.py]
model_type: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: photos
    type: ClipDataset
    dataroot_gt: datasets/clean_photos/train
    degradation: BI
    io_backend:
      type: disk

    num_frame: 1
    gt_frames: middle
    gt_size: 112
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: PCARN

path:
  pretrain_network_g: experiments/pretrained_models/pcarn_m_l1_x4.pth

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
    eta_min: !!float 4e-5
  total_iter: 1000
  warmup_iter: 20
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  use_tb_logger: false
