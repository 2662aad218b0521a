# Table 4 of the paper: an ablation of the method, with perceptual and adversarial baselines.
# Uses EDVR-M with the paper's settings, evaluated on Vid4. See docs/paper_experiments.md for the datasets.
# Differences: the generator is pretrained from scratch. As in the paper, no row uses random_shift.
name: table4
base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml
seeds: [0]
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
  init_T_generated:
    base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml
    seeds: shared
    options:
      path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
      datasets.train.num_frame: 7  # so that the neighboring frames can also be restored
      train.total_iter: 100001
      train.discriminative_opt.fake: generated

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.total_iter: 30000

cases:
  Pretrained:
    result_of: pretrain
  Pretrained w/ VGG:
    base: options/train/EDVR/pretrain_EDVR_M_x4_SR_REDS.yml
    options:
      path.strict_load_g: true
      datasets.train.gt_size: 128
      train.tsa_iter: ~
      train.optim_g.lr: !!float 1e-5
      train.scheduler: {type: MultiStepLR, milestones: [200000], gamma: 0.5}
      train.pixel_opt: {type: HuberLoss, loss_weight: 1.0, delta: 0.01}
      train.perceptual_opt:
        type: PerceptualLoss
        layer_weights: {conv5_4: 1}
        vgg_type: vgg19
        use_input_norm: true
        range_norm: false
        perceptual_weight: 1.0
        style_weight: 0
        criterion: l1
  Our T w/ Adv+VGG:
    base: options/train/EDVR/train_EDVR_M_x4_SR_REDS_Adversarial.yml
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_100000.pth'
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
      path.pretrain_network_t: '{init_T_generated}/models/net_t_100000.pth'
      train.init_t_iters: 0
      datasets.train.num_frame: 7
      train.discriminative_opt.fake: generated
  Ours w/o init T:
    options:
      train.init_t_iters: 0
  Ours:
    options: *after_init_T

measure:
  protocol: {tof_norm: squared}  # comparable with the paper's tOF
  test: options/test/EDVR/test_EDVR_M_x4_SR_Vid4.yml
  metrics: [lpips, tof, psnr, ssim]
