# Figure 6 of the paper: loss curves compared with adversarial training, and the metrics of each checkpoint.
# Uses EDVR-M with the paper's settings, evaluated on Vid4. See docs/paper_experiments.md for the datasets.
# Differences: the generator is pretrained from scratch. As in the paper, no row uses random_shift.
name: figure6
base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours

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
  Ours: {}
  Adv+VGG:
    base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_Adversarial.yml

measure:
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  test: options/test/EDVR/test_EDVR_M_x4_SR_Vid4.yml
  metrics: [lpips, tof, psnr, ssim]
  checkpoints: all
