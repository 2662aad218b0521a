# yaml-language-server: $schema=../schema.json
# Fine-tune the reconstruction layers of BasicSR's official BasicVSR (x4) with the paper's method, on the short schedule
# of docs/paper_experiments.md. This command writes the cached features:
#   python scripts/benchmarks/quality/run.py video --quick
name: train_BasicVSR_paper_short
imports: [options/published/basicvsr_cache.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: CachedBasicVSRDataset
    dataroot_gt: datasets/benchmark/video/train/input

    num_frame: 3
    gt_size: 96

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: CachedBasicVSRFrame  # restores the center frame of a window, whose features already contain the whole clip

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth

train:
  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
    fused: true
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [3000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 1500
  total_iter: 4500
  pixel_opt:
    type: HuberLoss
    loss_weight: 3.0
    delta: 0.01
  discriminative_opt:
    random_shift: 16

logger:
  print_freq: 100
  save_checkpoint_freq: 500
  use_tb_logger: true
