# Tables 4, 6 and 7 of the paper, on the official BasicVSR's reconstruction layers and all of Vid4.
# Every run trains its own loss network T from the start, so an ablation also applies to T's initial phase.
# Differences from the paper: a shorter schedule, smaller crops and a higher learning rate. The baselines use VGG16.
# The paper gives no weights for its VGG and adversarial losses, so they are ESRGAN's: 1 and 0.005.
# Run it with: python scripts/benchmarks/quality/replication.py tables
name: replication_tables
base: options/published/train_BasicVSR_zoo_replication.yml
seeds: [0]
reference: Full method

options:  # one shortened schedule for all studies
  train.init_t_iters: 600
  train.total_iter: 2100
  train.optim_g.lr: !!float 1e-4
  train.optim_t.lr: !!float 1e-4
  train.ema_decay: 0.99  # averages out the noise of the higher learning rate
  logger.save_checkpoint_freq: 700

cases:
  Pretrained:
    options: {train.init_t_iters: 1, train.total_iter: 1, train.ema_decay: 0}  # the generator is not updated
  Full method: {}
  VGG16 loss:  # with the weight of the adversarial baseline's VGG16 loss
    options:
      train.init_t_iters: 0
      train.total_iter: 1500
      train.discriminative_opt: {content_weight: 0.0, relation_weight: 0.0}
      train.perceptual_opt: {type: PerceptualLoss, vgg_type: vgg16, layer_weights: {conv5_3: 1}}
  Adversarial and VGG16 losses:
    base: options/published/train_BasicVSR_replication_adversarial.yml
  No content loss: {options: {train.discriminative_opt.content_weight: 0.0}}
  No relation loss: {options: {train.discriminative_opt.relation_weight: 0.0}}
  No new fake: {options: {train.discriminative_opt.fake: generated}}
  No initial phase of T: {options: {train.init_t_iters: 0, train.total_iter: 1500}}
  First layer only: {options: {train.discriminative_opt.layers: [1]}}
  Second layer only: {options: {train.discriminative_opt.layers: [2]}}
  Third layer only: {options: {train.discriminative_opt.layers: [3]}}
  Last layer only: {options: {train.discriminative_opt.layers: [4]}}
  Content loss times 100: {options: {train.discriminative_opt.content_weight: 100.0}}
  Relation loss times 100: {options: {train.discriminative_opt.relation_weight: 100.0}}

measure:
  test: options/published/test_BasicVSR_cached_DAVIS.yml
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  metrics: [lpips, tof, psnr, ssim, grid]
  options:
    datasets.test:
      name: Vid4
      dataroot_gt: datasets/benchmark/Vid4
      cache: datasets/benchmark/Vid4_cache
