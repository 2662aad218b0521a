# What a published network gains in the discriminative space, beside training by other losses.
# The weights: experiments/pretrained_models/imdn_x4.pth, and mdf_sisr.pth beside it.
# The stores: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI.
# The losses have LPIPS of another trunk, SqueezeNet, than the one that measures, AlexNet.
name: published_IMDN
base: options/published/train_IMDN_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: In the discriminative space

before:
  as_published:  # one step at a learning rate of 0
    base: options/published/train_IMDN_DiscriminativeSpace.yml
    seeds: shared
    options: {train.total_iter: 1, train.init_t_iters: 0, train.optim_g.lr: 0, train.ema_decay: 0}
  init_T:
    base: options/published/train_IMDN_DiscriminativeSpace.yml
    seeds: shared
    options: {train.total_iter: 751}  # the checkpoint of 750 is taken, until which T trains alone

options:
  train.total_iter: 700

cases:
  As published:
    result_of: as_published
  In the discriminative space:
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_750.pth'
      train.init_t_iters: 0
  In both spaces:  # with so light a loss by LPIPS that the gradients of both are alike
    options:
      <<: *after_init_T
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 0.002, net: squeeze, weights: ~}
  By the pixel loss:
    base: options/published/train_IMDN_LPIPS.yml
    options: {train.perceptual_opt: ~}
  By MDF:
    base: options/published/train_IMDN_LPIPS.yml
    options:
      imports: [options/published/imdn.py, options/published/mdf.py]
      train.perceptual_opt: {type: MDFLoss, path: experiments/pretrained_models/mdf_sisr.pth}
  By VGG:
    base: options/published/train_IMDN_LPIPS.yml
    options:
      train.perceptual_opt: &vgg {type: PerceptualLoss, vgg_type: vgg16, layer_weights: {conv5_3: 1}}
  By LPIPS:
    base: options/published/train_IMDN_LPIPS.yml
  By the frozen T of the package:
    base: options/published/train_IMDN_LPIPS.yml
    options: {train.perceptual_opt: {type: DiscriminativeSpaceLoss, random_shift: 16}}
  Against T, with LPIPS:
    base: options/published/train_IMDN_Adversarial.yml
    options: *after_init_T
  Against T, with VGG:
    base: options/published/train_IMDN_Adversarial.yml
    options: {<<: *after_init_T, train.perceptual_opt: *vgg}

measure:
  test: options/published/test_IMDN.yml
  metrics: [lpips, psnr, tof, niqe, grid]
