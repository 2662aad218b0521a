# yaml-language-server: $schema=../schema.json
# Fine-tune DMPHN, a published deblurring network, on camera shake with the learned loss.
# See dmphn.py for the weights. Prepare the dataset: dlvr data prepare CLIPS datasets/small.lmdb
name: train_DMPHN_LearnedLoss
imports: [options/published/dmphn.py]  # a custom class
model_type: SRModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: small
    type: ClipDataset
    dataroot_gt: datasets/small.lmdb
    degradation: {type: realistic, preset: camera_shake}
    io_backend:
      type: lmdb

    num_frame: 1
    gt_frames: middle
    gt_size: 96
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 20

network_g:
  type: DMPHN

path:
  pretrain_network_g: experiments/pretrained_models/dmphn.safetensors
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float 5e-5
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [500]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 500
  warmup_iter: -1
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss
    recipe: pointwise  # the settings below were chosen for this recipe
    loss_weight: 1.5
    lr: !!float 1e-4  # chosen on validation clips; the default costs more PSNR
    grid_weight: 0  # this network does not upscale

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  keep_last: 2
  use_tb_logger: true
