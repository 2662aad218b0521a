# Train the footage model (FootageNet, x4). train_footage.sh prepares the data and runs the stages.
name: footage
imports: [scripts/bundled_model/footage_dataset.py]
model_type: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: footage
    type: FootageDataset
    dataroot_gt: datasets/footage
    gt_size: 192
    seed: 0
    num_worker_per_gpu: 0
    batch_size_per_gpu: 8

network_g:
  type: FootageNet
  upscale: 4

path:
  pretrain_network_g: ~

train:
  optim_g:
    type: Muon
    lr: !!float 3e-3
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [13000]
    restart_weights: [1]
    eta_min: !!float 1e-5
  total_iter: 13000
  warmup_iter: 30
  ema_decay: 0.998
  amp: bf16  # pass train:amp=~ on a CPU without bfloat16 instructions
  channels_last: true
  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 100
  save_checkpoint_freq: 500
  keep_last: 2
  use_tb_logger: false
