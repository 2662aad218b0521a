# Table 6 of the paper: feature matching in a single layer of T vs. in all layers.
# Uses EDVR-M with the paper's settings, evaluated on Vid4. See docs/paper_experiments.md for the datasets.
# Differences: the generator is pretrained from scratch. As in the paper, no row uses random_shift.
name: table6
base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml
seeds: [0]
reference: All

before:
  pretrain_woTSA:
    base: options/train/EDVR/pretrain_EDVR_M_x4_SR_REDS_woTSA.yml
    seeds: shared
  pretrain:
    base: options/train/EDVR/pretrain_EDVR_M_x4_SR_REDS.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain_woTSA}/models/net_g_latest.pth'
  init_T:
    base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.total_iter: 100001  # T-only training ends at iteration 100000; that checkpoint is used

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.total_iter: 30000
  train.init_t_iters: 0
  path.pretrain_network_t: '{init_T}/models/net_t_100000.pth'

cases:
  First: {options: {train.discriminative_opt.layers: [1]}}
  Second: {options: {train.discriminative_opt.layers: [2]}}
  Third: {options: {train.discriminative_opt.layers: [3]}}
  Last: {options: {train.discriminative_opt.layers: [4]}}
  All: {options: {train.discriminative_opt.layers: [1, 2, 3, 4]}}

measure:
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  test: options/test/EDVR/test_EDVR_M_x4_SR_Vid4.yml
  metrics: [lpips, tof, psnr, ssim]
