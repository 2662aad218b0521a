# Choose two settings that the paper leaves open: T's batch statistics, and the color part of its initial filters.
# Each run fine-tunes the official BasicVSR's reconstruction layers, and is scored on validation clips from DAVIS.
# Run it with: python scripts/benchmarks/quality/replication.py settings
name: replication_settings
base: options/published/train_BasicVSR_zoo_replication.yml
seeds: [0]

options:  # one shortened schedule for all studies
  train.init_t_iters: 600
  train.total_iter: 2100
  train.optim_g.lr: !!float 1e-4
  train.optim_t.lr: !!float 1e-4
  train.ema_decay: 0.99  # averages out the noise of the higher learning rate
  logger.save_checkpoint_freq: 700

cases:
  Pretrained:
    options: {train.init_t_iters: 1, train.total_iter: 1, train.ema_decay: 0}  # the generator is not updated
  per_sequence, color 0.2:
    options: {train.discriminative_opt.bn_statistics: per_sequence, network_t.color_init_scale: 0.2}
  joint, color 0.2:
    options: {train.discriminative_opt.bn_statistics: joint, network_t.color_init_scale: 0.2}
  per_sequence, color 1.0:
    options: {train.discriminative_opt.bn_statistics: per_sequence, network_t.color_init_scale: 1.0}
  joint, color 1.0:
    options: {train.discriminative_opt.bn_statistics: joint, network_t.color_init_scale: 1.0}
  per_sequence, color 0.0:
    options: {train.discriminative_opt.bn_statistics: per_sequence, network_t.color_init_scale: 0.0}
  joint, color 0.0:
    options: {train.discriminative_opt.bn_statistics: joint, network_t.color_init_scale: 0.0}

measure:
  test: options/published/test_BasicVSR_cached_DAVIS.yml
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  metrics: [lpips, tof, psnr, ssim, grid]
