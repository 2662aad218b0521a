# Small-scale version of Table 6 of the paper: feature matching in a single layer of T vs. in all layers.
# Uses EDVR with 32 features. Takes a night on two CPU cores (--jobs 2), or minutes on a GPU.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: table6_small
base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
seeds: [0, 1]
reference: All

before:
  pretrain:
    base: options/train/small/pretrain_EDVR_small.yml
    seeds: shared
  init_T:
    base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.total_iter: 1501  # T-only training ends at iteration 1500; that checkpoint is used

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.total_iter: 1400
  train.init_t_iters: 0
  path.pretrain_network_t: '{init_T}/models/net_t_1500.pth'

cases:
  First: {options: {train.discriminative_opt.layers: [1]}}
  Second: {options: {train.discriminative_opt.layers: [2]}}
  Third: {options: {train.discriminative_opt.layers: [3]}}
  Last: {options: {train.discriminative_opt.layers: [4]}}
  All: {options: {train.discriminative_opt.layers: [1, 2, 3, 4]}}

measure:
  test: options/test/small/test_EDVR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
