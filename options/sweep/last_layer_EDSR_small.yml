# Feature matching in only the last layer of T, with three pixel loss weights, vs. baselines trained with LPIPS.
# Uses EDSR, a single-image network, with 32 features.
# The first stages are identical to table4_EDSR_small.yml and can be copied with --reuse.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: last_layer_EDSR_small
base: options/train/small/train_EDSR_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Our T w/ Adv+LPIPS

before:
  pretrain:
    base: options/train/small/pretrain_EDSR_small.yml
    seeds: shared
  init_T:
    base: options/train/small/train_EDSR_small_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.total_iter: 751  # T-only training ends at iteration 750; that checkpoint is used

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.total_iter: 700

cases:
  Pretrained:
    result_of: pretrain
  Pretrained w/ LPIPS:
    base: options/train/small/pretrain_EDSR_small.yml
    options:
      datasets.train.batch_size_per_gpu: 4
      train.ema_decay: 0.99
      train.optim_g.lr: !!float 1e-4
      train.scheduler.periods: [700]
      train.pixel_opt: {type: HuberLoss, loss_weight: 1.0, delta: 0.01}
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 1.0, net: squeeze, weights: ~}
  Our T w/ Adv+LPIPS:
    base: options/train/small/train_EDSR_small_Adversarial.yml
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_750.pth'
      train.init_t_iters: 0
  Ours:
    options: *after_init_T
  Last@3:
    options: {<<: *after_init_T, train.discriminative_opt.layers: [4], train.pixel_opt.loss_weight: 3.0}
  Last@10:
    options: {<<: *after_init_T, train.discriminative_opt.layers: [4], train.pixel_opt.loss_weight: 10.0}
  Last@30:
    options: {<<: *after_init_T, train.discriminative_opt.layers: [4], train.pixel_opt.loss_weight: 30.0}

measure:
  test: options/test/small/test_EDSR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
