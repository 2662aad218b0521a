# Two additions to the paper's method that aim at its grid pattern: a random shift of T's input, and AntialiasingLoss.
# Each run fine-tunes the official BasicVSR's reconstruction layers, and is scored on validation clips from DAVIS.
# Run it with: python scripts/benchmarks/quality/replication.py additions
name: replication_additions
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
  No addition: {}
  Random shift:
    options: &shift
      datasets.train.gt_size: 96  # the shift crops 16 pixels, so T's input keeps its size
      train.discriminative_opt.random_shift: 16
  AntialiasingLoss:
    options: &antialiasing
      train.perceptual_opt: {type: AntialiasingLoss, loss_weight: 0.01}
  Both: {options: {<<: [*shift, *antialiasing]}}

measure:
  test: options/published/test_BasicVSR_cached_DAVIS.yml
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  metrics: [lpips, tof, psnr, ssim, grid]
