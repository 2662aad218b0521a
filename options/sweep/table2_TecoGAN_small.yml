# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Small-scale version of Table 2 of the paper for TecoGAN: its generator trained with its own pixel and flow losses vs.
# with the paper's method.
# Uses FRNet with 32 features and 5 blocks. See table4_small.yml for the EDVR rows of Table 2.
# Prepare the dataset: dlvr data prepare CLIPS datasets/small.lmdb
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: table2_TecoGAN_small
base: options/train/small/train_TecoGAN_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours

before:
  pretrain:
    base: options/train/small/pretrain_FRVSR_small.yml
    seeds: shared
    options:
      network_g.num_feat: 32
      network_g.num_block: 5
      datasets.train.gt_size: 96
      train.total_iter: 3000
      train.scheduler.periods: [3000]
  init_T:
    base: options/train/small/train_TecoGAN_small_DiscriminativeSpace.yml
    seeds: shared
    options: &small
      network_g.num_feat: 32
      network_g.num_block: 5
      datasets.train.gt_size: 96
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.total_iter: 251  # T-only training ends at iteration 250; that checkpoint is used

options:
  <<: *small
  path.pretrain_network_t: '{init_T}/models/net_t_250.pth'
  train.init_t_iters: 0
  train.total_iter: 500

cases:
  Pretrained:
    result_of: pretrain
  Ours w/o L_C: {options: {train.discriminative_opt.content_weight: 0.0}}  # pixel loss for the same number of iterations
  Ours: {}

measure:
  test: options/test/small/test_TecoGAN_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
