# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Small-scale version of Table 5 of the paper for STFAN: deblurring with a pixel loss vs. the paper's method.
# Uses STFAN with 16 features. It is first trained to remove Gaussian blur, because from scratch it only learns to copy
# its input (see docs/generators.md).
# Prepare the training datasets:
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation motion_blur --blur-frames 3
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation BD --scale 1
# Prepare the test clips:
#   dlvr data prepare CLIPS datasets/small_test --clips A B --degradation motion_blur --blur-frames 3
name: table5_STFAN_small
base: options/train/small/train_STFAN_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours

before:
  sharpen:
    base: options/train/small/pretrain_STFAN_small.yml
    seeds: shared
    options:
      datasets.train.dataroot_lq: datasets/small_sharp_BD.lmdb  # Gaussian blur
      path.pretrain_network_g: ~
      train.scheduler.periods: [600]
      train.total_iter: 600
  pretrain:
    base: options/train/small/pretrain_STFAN_small.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{sharpen}/models/net_g_latest.pth'
  init_T:
    base: options/train/small/train_STFAN_small_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.total_iter: 251  # T-only training ends at iteration 250; that checkpoint is used

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  path.pretrain_network_t: '{init_T}/models/net_t_250.pth'
  train.init_t_iters: 0
  train.total_iter: 200

cases:
  Pretrained:
    result_of: pretrain
  Ours w/o L_C: {options: {train.discriminative_opt.content_weight: 0.0}}  # pixel loss for the same number of iterations
  Ours: {}

measure:
  test: options/test/small/test_STFAN_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
