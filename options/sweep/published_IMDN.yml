# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the published IMDN with the paper's method and compare it with fine-tuning with other losses.
# Download the weights: python scripts/fetch_published.py imdn. See options/published/mdf.py for the MDF weights.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# The LPIPS loss uses a SqueezeNet backbone, while the LPIPS metric uses AlexNet.
name: published_IMDN
base: options/published/train_IMDN_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: In the discriminative space

before:
  as_published:  # one step with a learning rate of 0, which leaves the weights unchanged
    base: options/published/train_IMDN_DiscriminativeSpace.yml
    seeds: shared
    options: {train.total_iter: 1, train.init_t_iters: 0, train.optim_g.lr: 0, train.ema_decay: 0}
  init_T:
    base: options/published/train_IMDN_DiscriminativeSpace.yml
    seeds: shared
    options: {train.total_iter: 751}  # T-only training ends at iteration 750; that checkpoint is used

options:
  train.total_iter: 700

cases:
  As published:
    label: No fine-tuning
    result_of: as_published
  In the discriminative space:
    label: Paper's method
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_750.pth'
      train.init_t_iters: 0
  From the T of the package:
    label: Paper's method, bundled start
    options:
      path.pretrain_network_t: bundled_t
      train.init_t_iters: 0
      train.optim_t.lr: !!float 2e-4
      train.optim_g: &muon {type: Muon, lr: !!float 3e-4}
      train.pixel_opt: {type: MSELoss, loss_weight: 1.2}
      train.discriminative_opt.layers: [3, 4]
  Learned loss:
    base: &learned options/published/train_IMDN_LearnedLoss.yml
  Learned loss, bundled start:
    base: *learned
    options: {train.perceptual_opt.start: bundled, train.perceptual_opt.lr: !!float 1e-4}
  Learned loss, no grid penalty:
    base: *learned
    options: {train.perceptual_opt.grid_weight: 0}
  In both spaces:  # the small LPIPS weight gives both losses gradients of similar size
    label: Paper's method + LPIPS loss
    options:
      <<: *after_init_T
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 0.002, net: squeeze, weights: ~}
  By the pixel loss:
    label: Pixel loss
    base: options/published/train_IMDN_LPIPS.yml
    options: {train.perceptual_opt: ~}
  By MDF:
    label: MDF loss
    base: options/published/train_IMDN_LPIPS.yml
    options:
      imports: [options/published/imdn.py, options/published/mdf.py]
      train.perceptual_opt: {type: MDFLoss, path: experiments/pretrained_models/mdf_sisr.pth}
  By VGG:
    label: VGG16 loss
    base: options/published/train_IMDN_LPIPS.yml
    options:
      train.perceptual_opt: &vgg {type: PerceptualLoss, vgg_type: vgg16, layer_weights: {conv5_3: 1}}
  By VGG, shifted:
    label: VGG16 loss, random shifts
    base: options/published/train_IMDN_LPIPS.yml
    options: &shifted_vgg
      imports: [options/published/imdn.py, options/published/shifted_vgg.py]
      train.perceptual_opt: {<<: *vgg, type: ShiftedPerceptualLoss}
  By LPIPS:
    label: LPIPS loss
    base: options/published/train_IMDN_LPIPS.yml
  By LPIPS, shifted:
    label: LPIPS loss, random shifts
    base: options/published/train_IMDN_LPIPS.yml
    options: {train.perceptual_opt.random_shift: 16}
  By LPIPS, with Muon:
    label: LPIPS loss, Muon
    base: options/published/train_IMDN_LPIPS.yml
    options: {train.optim_g: *muon}
  By the T of the package, frozen:
    label: Frozen bundled T
    base: options/published/train_IMDN_LPIPS.yml
    options:
      train.perceptual_opt: {type: DiscriminativeSpaceLoss, random_shift: 16}
      train.pixel_opt.loss_weight: 10.0  # kept so that started sweeps resume; docs/mix.md recommends 50
  Against T, with LPIPS:
    label: Adversarial + LPIPS loss
    base: options/published/train_IMDN_Adversarial.yml
    options: *after_init_T
  Against T, with VGG:
    label: Adversarial + VGG16 loss
    base: options/published/train_IMDN_Adversarial.yml
    options: {<<: [*after_init_T, *shifted_vgg]}

measure:
  test: options/published/test_IMDN.yml
  metrics: [lpips, psnr, tof, niqe, grid]
