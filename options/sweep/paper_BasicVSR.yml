# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# The paper's method at the paper's schedule, with its adversarial baseline and the two ablations that concern video.
# All cases start from BasicSR's official BasicVSR and the same trained T. scripts/benchmarks/quality/studies.py
# on_video runs it. The shared T confounds the ablation of the fake sequence, which replication_tables.yml avoids.
name: paper_BasicVSR
base: options/published/train_BasicVSR_paper.yml
seeds: [0]
reference: L1

options:
  logger.save_checkpoint_freq: 5000

cases:
  Ours: {}
  Adv+VGG:  # the weights of train_EDVR_M_x4_SR_REDS_Adversarial.yml, at the last convolution of VGG16
    options:
      model_type: AdversarialModel
      train.adversarial_opt: {weight: !!float 5e-3}
      train.perceptual_opt: {type: PerceptualLoss, vgg_type: vgg16, layer_weights: {conv5_3: 1}}
  L1:
    base: options/published/train_BasicVSR_clean.yml
    options:
      datasets.train: {dataroot_gt: datasets/paper_clips_cache, gt_size: 128, batch_size_per_gpu: 1, by_length: true}
      train.ema_decay: 0
      train.optim_g.lr: !!float 1e-5
      train.scheduler: {type: MultiStepLR, milestones: [1000000], gamma: 0.5}
      train.total_iter: 30000
      train.warmup_iter: -1
      train.perceptual_opt: ~
      logger.save_checkpoint_freq: 10000
  # The learning rate is constant, so compare these with the checkpoint of Ours at the same iteration.
  No relation loss:
    options:
      train.total_iter: 5000
      train.discriminative_opt.relation_weight: 0.0
  Ordinary fake:
    options:
      train.total_iter: 5000
      train.discriminative_opt.fake: generated

measure:
  test: options/published/test_BasicVSR_cached.yml
  metrics: [lpips, tof, psnr, ssim]
  checkpoints: all
