# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Perception-distortion tradeoff of three losses: ours, a perceptual loss, and a perceptual loss with T as a
# discriminator. The number in each case name is the pixel loss weight.
# Uses EDSR, a single-image network, with 32 features.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: tradeoff_EDSR_small
base: options/train/small/train_EDSR_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours@1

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
  LPIPS@1:
    base: &pixel_loss options/train/small/pretrain_EDSR_small.yml
    options: &lpips
      datasets.train.batch_size_per_gpu: 4
      train.ema_decay: 0.99
      train.optim_g.lr: !!float 1e-4
      train.scheduler.periods: [700]
      train.pixel_opt: {type: HuberLoss, loss_weight: 1.0, delta: 0.01}
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 1.0, net: squeeze, weights: ~}
  LPIPS@100:
    base: *pixel_loss
    options:
      <<: *lpips
      train.pixel_opt: {type: HuberLoss, loss_weight: 100.0, delta: 0.01}
  LPIPS@400:
    base: *pixel_loss
    options:
      <<: *lpips
      train.pixel_opt: {type: HuberLoss, loss_weight: 400.0, delta: 0.01}
  Adv+LPIPS@1:
    base: &adversarial options/train/small/train_EDSR_small_Adversarial.yml
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_750.pth'
      train.init_t_iters: 0
  Adv+LPIPS@100:
    base: *adversarial
    options: {<<: *after_init_T, train.pixel_opt.loss_weight: 100.0}
  Adv+LPIPS@400:
    base: *adversarial
    options: {<<: *after_init_T, train.pixel_opt.loss_weight: 400.0}
  Ours@1:
    options: *after_init_T
  Ours@3:
    options: {<<: *after_init_T, train.pixel_opt.loss_weight: 3.0}
  Ours@10:
    options: {<<: *after_init_T, train.pixel_opt.loss_weight: 10.0}

measure:
  test: options/test/small/test_EDSR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
