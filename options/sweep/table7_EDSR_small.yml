# Minimal version of Table 7 of the paper: different weights of the content and relation losses.
# Uses EDSR, a single-image network, with 32 features.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: table7_EDSR_small
base: options/train/small/train_EDSR_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: L_C + L_R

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
  train.init_t_iters: 0
  path.pretrain_network_t: '{init_T}/models/net_t_750.pth'

cases:
  L_C + L_R:
    options: {train.discriminative_opt.content_weight: 1.0, train.discriminative_opt.relation_weight: 1.0}
  10 L_C + L_R:
    options: {train.discriminative_opt.content_weight: 10.0, train.discriminative_opt.relation_weight: 1.0}
  100 L_C + L_R:
    options: {train.discriminative_opt.content_weight: 100.0, train.discriminative_opt.relation_weight: 1.0}
  L_C + 10 L_R:
    options: {train.discriminative_opt.content_weight: 1.0, train.discriminative_opt.relation_weight: 10.0}
  L_C + 100 L_R:
    options: {train.discriminative_opt.content_weight: 1.0, train.discriminative_opt.relation_weight: 100.0}

measure:
  test: options/test/small/test_EDSR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
