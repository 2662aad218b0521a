# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# The baselines of Table 4 with the paper's VGG perceptual loss, both alone and with T as a discriminator.
# The numbers in the case names are loss weights: the adversarial weight for the VGG cases, and the pixel loss weight
# for ours.
# Uses EDVR with 32 features. Takes a night on two CPU cores (--jobs 2), or minutes on a GPU.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: baselines_small
base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours@9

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

cases:
  Pretrained:
    result_of: pretrain
  Pretrained w/ VGG:
    base: options/train/small/pretrain_EDVR_small.yml
    options:
      datasets.train.batch_size_per_gpu: 4
      train.ema_decay: 0.9857
      train.optim_g.lr: !!float 1e-4
      train.scheduler.periods: [1400]
      train.pixel_opt: {type: HuberLoss, loss_weight: 9.0, delta: 0.01}
      train.perceptual_opt: &vgg
        type: PerceptualLoss
        layer_weights: {conv5_3: 1}
        vgg_type: vgg16
        use_input_norm: true
        range_norm: false
        perceptual_weight: 1.0
        style_weight: 0
        criterion: l1
  Our T w/ Adv+VGG@0.05:
    base: options/train/small/train_EDVR_small_Adversarial.yml
    options:
      path.pretrain_network_t: '{init_T}/models/net_t_1500.pth'
      train.init_t_iters: 0
      train.perceptual_opt: *vgg
      train.adversarial_opt.weight: 0.05
  Ours@3:
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_1500.pth'
      train.init_t_iters: 0
      train.pixel_opt.loss_weight: 3.0
  Ours@9:
    options: {<<: *after_init_T, train.pixel_opt.loss_weight: 9.0}

measure:
  test: options/test/small/test_EDVR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
