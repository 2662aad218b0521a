# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Small-scale version of Table 5 of the paper for EDVR on camera shake: a pixel loss vs. the paper's method.
# Prepare the datasets:
#   dlvr data prepare CLIPS datasets/small.lmdb
#   dlvr data prepare TEST_CLIPS datasets/shake_test --degradation realistic --preset camera_shake --scale 1 \
#     --lq-target datasets/shake_test_blurred
name: camera_shake_EDVR
base: &base options/train/small/train_EDVR_deblur_small_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: Pixel loss

before:
  pretrain:
    base: options/train/small/pretrain_EDVR_deblur_small.yml
    seeds: shared
    options:
      <<: &data
        datasets.train.dataroot_gt: datasets/small.lmdb
        datasets.train.dataroot_lq: ~
        datasets.train.degradation: {type: realistic, preset: camera_shake}
        datasets.train.num_worker_per_gpu: 0
        datasets.train.gt_size: 64
        train.channels_last: true
      path.pretrain_network_g: ~
      train.optim_g: {type: Muon, lr: 0.002}
      train.pixel_opt: {type: CharbonnierLoss, loss_weight: 1.0, reduction: mean}
      train.warmup_iter: 50
      train.scheduler.periods: [3000]
      train.total_iter: 3000
  init_T:
    base: *base
    seeds: shared
    options:
      <<: &fine_tuning
        <<: *data
        datasets.train.batch_size_per_gpu: 2
        path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
        train.ema_decay: 0.98
        train.pixel_opt.loss_weight: 3.0
      train.total_iter: 251  # T-only training ends at iteration 250; that checkpoint is used

options:
  <<: *fine_tuning
  path.pretrain_network_t: '{init_T}/models/net_t_250.pth'
  train.init_t_iters: 0
  train.total_iter: 250

cases:
  Pretrained: {result_of: pretrain}
  Pixel loss: {options: {train.discriminative_opt.content_weight: 0.0, train.discriminative_opt.relation_weight: 0.0}}
  Ours: {}

measure:
  test: options/test/small/test_EDVR_deblur_small.yml
  options: {datasets.test.dataroot_gt: datasets/shake_test, datasets.test.dataroot_lq: datasets/shake_test_blurred}
  metrics: [lpips, psnr, tof, grid]
