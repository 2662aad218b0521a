# yaml-language-server: $schema=../schema.json
# Fine-tune the official BasicVSR's reconstruction layers in a stock model, with the paper's losses and the bundled T.
# The data and the cached features are those of train_BasicVSR_zoo_replication.yml.
# Run it with: python scripts/benchmarks/quality/run.py short_basicvsr 'Frozen T'
name: train_BasicVSR_mixed_losses
imports: [options/published/basicvsr_cache.py]
model_type: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: CachedBasicVSRDataset
    dataroot_gt: datasets/basicvsr_zoo/cache
    repeats: {reds_027: 6, gopro_0477: 6}  # they are longer than the 68 filmed photographs, and have real motion

    num_frame: 3
    lq_frames: middle
    gt_size: 96

    num_worker_per_gpu: 0
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 100

network_g:
  type: CachedBasicVSRFrame  # restores one frame, whose features already contain the whole clip

path:
  pretrain_network_g: basicvsr-reds

train:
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
