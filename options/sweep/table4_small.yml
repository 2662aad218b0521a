# Small-scale version of Table 4 of the paper: an ablation of the method, with perceptual and adversarial baselines.
# Uses EDVR with 32 features. Takes a night on two CPU cores (--jobs 2), or minutes on a GPU.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: table4_small
base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Ours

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
  init_T_generated:
    base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      datasets.train.num_frame: 7  # so that the neighboring frames can also be restored
      train.total_iter: 1501
      train.discriminative_opt.fake: generated

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.total_iter: 1400

cases:
  Pretrained:
    result_of: pretrain
  Pretrained w/ LPIPS:
    base: options/train/small/pretrain_EDVR_small.yml
    options:
      datasets.train.batch_size_per_gpu: 4
      train.ema_decay: 0.9857
      train.optim_g.lr: !!float 1e-4
      train.scheduler.periods: [1400]
      train.pixel_opt: {type: HuberLoss, loss_weight: 9.0, delta: 0.01}
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 1.0, net: squeeze, weights: ~}
  Our T w/ Adv+LPIPS:
    base: options/train/small/train_EDVR_small_Adversarial.yml
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_1500.pth'
      train.init_t_iters: 0
  Ours w/o L_C:
    options:
      <<: *after_init_T
      train.discriminative_opt.content_weight: 0.0
  Ours w/o L_R:
    options:
      <<: *after_init_T
      train.discriminative_opt.relation_weight: 0.0
  Ours w/o new fake:
    options:
      path.pretrain_network_t: '{init_T_generated}/models/net_t_1500.pth'
      train.init_t_iters: 0
      datasets.train.num_frame: 7
      train.discriminative_opt.fake: generated
  Ours w/o init T:
    options:
      train.init_t_iters: 0
  Ours:
    options: *after_init_T

measure:
  test: options/test/small/test_EDVR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
