# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Compare three losses at equal LPIPS by interpolating the runs of published_IMDN.yml with the published weights.
# Create each checkpoint with:
#   dlvr blend experiments/pretrained_models/imdn_x4.pth experiments/published_IMDN_CASE_seedN/models/net_g_latest.pth \
#     --share SHARE -o experiments/blends/CASE_SHARE_N.pth
# After the sweep, run: dlvr sweep table published_IMDN_blends --at-equal lpips
name: published_IMDN_blends
base: options/published/train_IMDN_DiscriminativeSpace.yml
seeds: [0, 1, 2]

# One step with a learning rate of 0, which leaves the weights unchanged.
options: {train.total_iter: 1, train.init_t_iters: 0, train.optim_g.lr: 0, train.ema_decay: 0, logger.print_freq: 1}

cases:
  In the discriminative space@0.9:
    label: Paper's method@0.9
    options: {path.pretrain_network_g: 'experiments/blends/In-the-discriminative-space_0.9_{seed}.pth'}
  By LPIPS@0.8:
    label: LPIPS loss@0.8
    options: {path.pretrain_network_g: 'experiments/blends/By-LPIPS_0.8_{seed}.pth'}
  By LPIPS@0.9:
    label: LPIPS loss@0.9
    options: {path.pretrain_network_g: 'experiments/blends/By-LPIPS_0.9_{seed}.pth'}
  Against T, with LPIPS@0.7:
    label: Adversarial + LPIPS loss@0.7
    options: {path.pretrain_network_g: 'experiments/blends/Against-T-with-LPIPS_0.7_{seed}.pth'}
  Against T, with LPIPS@0.8:
    label: Adversarial + LPIPS loss@0.8
    options: {path.pretrain_network_g: 'experiments/blends/Against-T-with-LPIPS_0.8_{seed}.pth'}

measure:
  test: options/published/test_IMDN.yml
  metrics: [lpips, psnr, tof, niqe, grid]
