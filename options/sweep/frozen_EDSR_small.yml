# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Compare the bundled T as a frozen loss with other perceptual losses, using BasicSR's own SRModel. Takes 40 minutes on
# one CPU core.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
# See options/published/mdf.py for the MDF weights.
name: frozen_EDSR_small
base: options/train/small/pretrain_EDSR_small.yml
seeds: [0]
reference: T

before:
  pretrain:
    base: options/train/small/pretrain_EDSR_small.yml
    seeds: shared
    options:
      train.optim_g: {type: Muon, lr: !!float 4e-3}
      train.scheduler.periods: [2000]
      train.total_iter: 2000

options:
  imports: [options/published/mdf.py, options/published/shifted_vgg.py]
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  datasets.train.batch_size_per_gpu: 4
  train.ema_decay: 0.98
  train.optim_g.lr: !!float 2e-4
  train.scheduler.periods: [350]
  train.total_iter: 350
  train.pixel_opt: {type: HuberLoss, loss_weight: 1.0, delta: 0.01}

cases:
  Pretrained:
    result_of: pretrain
  T:
    options:
      train.perceptual_opt: {type: DiscriminativeSpaceLoss, random_shift: 16}
      train.pixel_opt.loss_weight: 10.0  # kept so that started sweeps resume; docs/mix.md recommends 50
  VGG:
    options:
      train.perceptual_opt: {type: ShiftedPerceptualLoss, vgg_type: vgg16, layer_weights: {conv5_3: 1}}
  LPIPS:
    options:
      train.perceptual_opt: {type: LPIPSLoss, net: squeeze, weights: ~}
  MDF:
    options:
      train.perceptual_opt: {type: MDFLoss, path: experiments/pretrained_models/mdf_sisr.pth}

measure:
  test: options/test/small/test_EDSR_small.yml
  metrics: [lpips, psnr, tof, grid]
