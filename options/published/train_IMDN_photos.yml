# yaml-language-server: $schema=../schema.json
# Fine-tune IMDN (x4) on photographs with an L1 loss. options/sweep/photos_IMDN.yml adds other losses to this file.
name: train_IMDN_photos
imports: [options/published/imdn.py]
model_type: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: photos
    type: ClipDataset
    dataroot_gt: datasets/photos/train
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
  type: IMDN

path:
  pretrain_network_g: experiments/pretrained_models/imdn_x4.pth

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [700]
    restart_weights: [1]
    eta_min: !!float 1e-5
  total_iter: 700
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0

logger:
  print_freq: 50
  save_checkpoint_freq: 350
  use_tb_logger: false
