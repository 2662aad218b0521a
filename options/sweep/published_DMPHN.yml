# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the published DMPHN on camera shake, and compare the learned loss with other losses.
# The base and test files explain how to prepare the weights and the datasets.
# The LPIPS loss uses a SqueezeNet backbone, while the LPIPS metric uses AlexNet.
name: published_DMPHN
base: options/published/train_DMPHN_LearnedLoss.yml
seeds: [0, 1, 2]
reference: Pixel loss

before:
  as_published:  # one step with a learning rate of 0, which leaves the weights unchanged
    base: options/published/train_DMPHN_LearnedLoss.yml
    seeds: shared
    options: {train.total_iter: 1, train.optim_g.lr: 0, train.ema_decay: 0}

options:
  train.amp: bf16  # set it to ~ on a CPU without bfloat16 instructions
  train.channels_last: true

cases:
  As published:
    result_of: as_published
  Pixel loss:
    options: {train.perceptual_opt: ~}
  Learned loss: {}
  LPIPS loss:
    options:
      train.perceptual_opt: {type: LPIPSLoss, loss_weight: 1.0, net: squeeze, weights: ~}
  Adversarial and LPIPS:
    base: options/published/train_DMPHN_Adversarial.yml

measure:
  test: options/published/test_DMPHN.yml
  metrics: [lpips, psnr, tof, grid]
