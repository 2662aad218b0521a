# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the published DMPHN on camera shake, with L1 and with the learned loss.
# scripts/benchmarks/quality/studies.py on_deblurring renders the clips, trains, and evaluates the restored frames.
name: clean_DMPHN
base: options/published/train_DMPHN_LearnedLoss.yml
seeds: [0, 1, 2]
reference: L1

options:
  datasets.train.dataroot_gt: datasets/clean_clips
  datasets.train.io_backend: {type: disk}
  train.channels_last: true
  train.ema_decay: 0.98
  train.optim_g.lr: !!float 1e-4
  train.warmup_iter: 20
  train.perceptual_opt: ~
  logger.use_tb_logger: false

cases:
  L1: {}
  Ours:
    options:
      train.perceptual_opt: {type: LearnedPerceptualLoss}
  Excess:  # between the weights 10 and 40, which were rated alike on clips of the training photographs
    options:
      train.perceptual_opt: {type: LearnedPerceptualLoss, excess_weight: 20}
  Paper:  # the paper's method with ten times its learning rate, 500 iterations of only T, and 500 alternating ones
    options:
      model_type: DiscriminativeSpaceModel
      host_model: SRModel
      network_t: {type: LossNetT, color_init_scale: 1.0}
      datasets.train.num_frame: 3
      datasets.train.gt_frames: all
      train.init_t_iters: 500
      train.total_iter: 1000
      train.optim_t: {type: Adam, lr: !!float 1e-4, betas: [0.9, 0.99]}
      train.scheduler_t: {type: MultiStepLR, milestones: [1000000], gamma: 0.5}
      train.pixel_opt: {type: HuberLoss, delta: 0.01}

measure:
  test: options/published/test_DMPHN.yml
  options:
    datasets.test.dataroot_gt: datasets/clean_shake
    datasets.test.dataroot_lq: datasets/clean_shake_blurred
    val: {skip_frames: 0, metrics: ~}
  metrics: [psnr]
  protocol: {skip_frames: 0}
