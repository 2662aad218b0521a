# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the default model of dlvr restore on pairs from the clean photographs, with L1 and with the learned loss.
# scripts/benchmarks/quality/studies.py on_footage prepares the pairs, trains, and compares the results with the bundled
# model.
name: clean_footage
base: scripts/bundled_model/footage.yml
seeds: [0]
reference: L1

options:
  path.pretrain_network_g: dlvr_plugin/inference/bundled/footage_sharp.safetensors
  datasets.train.dataroot_gt: datasets/clean_footage
  datasets.train.gt_size: 128
  datasets.train.batch_size_per_gpu: 4
  datasets.train.graphics: 0.03
  train.amp: ~
  train.ema_decay: 0.99
  train.optim_g.lr: !!float 1.5e-3  # as in train_footage.sh
  train.total_iter: 3000
  train.scheduler.periods: [3000]

cases:
  L1: {}
  Excess:
    options:
      train.perceptual_opt: {type: LearnedPerceptualLoss, excess_weight: 20}

measure:  # only a check on bicubic input
  test: options/published/test_PCARN_clean.yml
  metrics: [psnr]
  protocol: {skip_frames: 0}
