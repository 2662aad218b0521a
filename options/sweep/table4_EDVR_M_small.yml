# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# The main rows of Table 4 with EDVR-M and a short schedule. Takes six minutes on an H100 (--jobs 5).
# Uses 32x32 low-quality crops as in the paper, and a batch size of 32.
# The adversarial weight in the VGG baseline is 0.05, as in baselines_small.yml.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# To load weights from local files instead of downloading them, see docs/sweeps.md.
name: table4_EDVR_M_small
base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
seeds: [0]
reference: Ours

before:
  pretrain:
    base: options/train/small/pretrain_EDVR_small.yml
    seeds: shared
    options:
      <<: &EDVR_M
        datasets.train.gt_size: 128
        datasets.train.batch_size_per_gpu: 32
        datasets.train.num_worker_per_gpu: 4
        datasets.train.dataset_enlarge_ratio: 200
        datasets.train.pin_memory: true
        network_g.num_feat: 64
        network_g.deformable_groups: 8
        network_g.num_extract_block: 5
        network_g.num_reconstruct_block: 10
        network_g.with_tsa: true
      train.optim_g.lr: !!float 4e-4
      train.total_iter: 1200
      train.scheduler.periods: [1200]
  init_T:
    base: options/train/small/train_EDVR_small_DiscriminativeSpace.yml
    seeds: shared
    options:
      <<: *EDVR_M
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      train.init_t_iters: 250
      train.total_iter: 251  # T-only training ends at iteration 250; that checkpoint is used

options:
  <<: *EDVR_M
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.ema_decay: 0.99
  train.total_iter: 300
  train.scheduler.periods: [300]

cases:
  Pretrained:
    result_of: pretrain
  Pretrained w/ LPIPS:
    base: options/train/small/pretrain_EDVR_small.yml
    options: &perceptual
      train.optim_g.lr: !!float 1e-4
      train.pixel_opt: {type: HuberLoss, loss_weight: 9.0, delta: 0.01}
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 1.0, net: squeeze, weights: ~}
  Pretrained w/ VGG:
    base: options/train/small/pretrain_EDVR_small.yml
    options:
      <<: *perceptual
      train.perceptual_opt: &vgg
        type: PerceptualLoss
        layer_weights: {conv5_3: 1}
        vgg_type: vgg16
        use_input_norm: true
        range_norm: false
        perceptual_weight: 1.0
        style_weight: 0
        criterion: l1
  Our T w/ Adv+LPIPS:
    base: options/train/small/train_EDVR_small_Adversarial.yml
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_250.pth'
      train.init_t_iters: 0
  Our T w/ Adv+VGG:
    base: options/train/small/train_EDVR_small_Adversarial.yml
    options:
      <<: *after_init_T
      train.perceptual_opt: *vgg
      train.adversarial_opt.weight: 0.05
  Ours:
    options: *after_init_T

measure:
  test: options/test/small/test_EDVR_small.yml
  metrics: [lpips, tof, psnr, ssim, niqe, grid]
