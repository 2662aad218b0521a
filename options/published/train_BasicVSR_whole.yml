# yaml-language-server: $schema=../schema.json
# Fine-tune BasicSR's official BasicVSR (x4), including its propagation layers, with the learned loss.
# With recipe: backbone, which the study sets, the result looks worse than the official weights.
# Run it with: python scripts/benchmarks/quality/studies.py on_video whole
name: train_BasicVSR_whole
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: ClipDataset
    dataroot_gt: datasets/clean_clips_long
    degradation: BI
    io_backend:
      type: disk

    num_frame: 15  # shorter samples can make the recurrence diverge on long clips
    gt_size: 132  # the flow network requires inputs larger than 32 pixels
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 2e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [500]
    restart_weights: [1]
    eta_min: !!float 1e-7
  total_iter: 500
  warmup_iter: 20
  fix_flow: 5000
  flow_lr_mul: 0.125
  pixel_opt:
    type: CharbonnierLoss
  perceptual_opt:
    type: LearnedPerceptualLoss

logger:
  print_freq: 10
  save_checkpoint_freq: 100
  use_tb_logger: false
