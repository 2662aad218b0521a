# Four cases on the demo clips. This takes about four minutes on two CPU cores (--jobs 2), which is too short for a
# meaningful comparison.
# options/README.md has the commands that prepare the clips.
name: demo_sweep
base: options/demo/2_discriminative_space.yml
seeds: [0, 1]
reference: Ours

before:
  pretrain:
    base: options/demo/1_pretrain.yml
    seeds: shared

options:
  path.pretrain_network_g: '{pretrain}/models/net_g_latest.pth'
  train.init_t_iters: 5
  train.total_iter: 30
  train.ema_decay: 0.2

cases:
  Pretrained:
    result_of: pretrain
  Ours: {}
  Ours w/o L_R:
    options: {train.discriminative_opt.relation_weight: 0.0}
  Ours w/o new fake:
    options:
      datasets.train.num_frame: 7
      train.discriminative_opt.fake: generated

measure:
  test: options/demo/3_test.yml
  metrics: [psnr, ssim, tof, grid]
  options: {val.metrics: ~}
