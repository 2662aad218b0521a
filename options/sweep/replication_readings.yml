# The effect of the paper's new fake sequence under both readings of T's batch statistics, with three seeds.
# Each run fine-tunes the official BasicVSR's reconstruction layers with its own T, and is tested on all of Vid4.
# Run it with: python scripts/benchmarks/quality/replication.py readings
name: replication_readings
base: options/published/train_BasicVSR_zoo_replication.yml
seeds: [0, 1, 2]

options:  # one shortened schedule for all studies
  train.init_t_iters: 600
  train.total_iter: 2100
  train.optim_g.lr: !!float 1e-4
  train.optim_t.lr: !!float 1e-4
  train.ema_decay: 0.99  # averages out the noise of the higher learning rate
  logger.save_checkpoint_freq: 700

cases:
  per_sequence: {}
  per_sequence, no new fake: {options: {train.discriminative_opt.fake: generated}}
  joint: {options: {train.discriminative_opt.bn_statistics: joint}}
  joint, no new fake: {options: {train.discriminative_opt: {bn_statistics: joint, fake: generated}}}

measure:
  test: options/published/test_BasicVSR_cached_DAVIS.yml
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  metrics: [lpips, tof, psnr, ssim, grid]
  options:
    datasets.test:
      name: Vid4
      dataroot_gt: datasets/benchmark/Vid4
      cache: datasets/benchmark/Vid4_cache
