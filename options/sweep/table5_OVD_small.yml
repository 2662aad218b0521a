# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Small-scale version of Table 5 of the paper for OVD: deblurring with a pixel loss vs. the paper's method.
# Uses STRCNN with 16 features.
# Prepare the training datasets:
#   dlvr data prepare CLIPS datasets/small_sharp.lmdb --exclude-clips A B --degradation motion_blur --blur-frames 3
# Prepare the test clips:
#   dlvr data prepare CLIPS datasets/small_test --clips A B --degradation motion_blur --blur-frames 3
name: table5_OVD_small
base: options/train/small/train_OVD_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours

before:
  pretrain:
    base: options/train/small/pretrain_OVD_small.yml
    seeds: shared
  init_T:
    base: options/train/small/train_OVD_small_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.total_iter: 251  # T-only training ends at iteration 250; that checkpoint is used

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  path.pretrain_network_t: '{init_T}/models/net_t_250.pth'
  train.init_t_iters: 0
  train.total_iter: 250

cases:
  Pretrained:
    result_of: pretrain
  Ours w/o L_C: {options: {train.discriminative_opt.content_weight: 0.0}}  # pixel loss for the same number of iterations
  Ours: {}

measure:
  test: options/test/small/test_OVD_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
