# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Compare IMDN as published and fine-tuned with the paper's method, each with and without flicker removal.
# Prepare the weights and the datasets as for published_IMDN.yml.
name: published_IMDN_steady
base: &base options/published/train_IMDN_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: As published

before:
  as_published:  # one step with a learning rate of 0, which leaves the weights unchanged
    base: *base
    seeds: shared
    options: {train.total_iter: 1, train.init_t_iters: 0, train.optim_g.lr: 0, train.ema_decay: 0}
  init_T:  # T-only training ends at iteration 750; that checkpoint is used
    base: *base
    seeds: shared
    options:
      <<: &fast {train.amp: bf16, train.channels_last: true}  # set amp to ~ on a CPU without bfloat16 instructions
      train.total_iter: 751
  fine_tuned:
    base: *base
    options:
      <<: *fast
      path.pretrain_network_t: '{init_T}/models/net_t_750.pth'
      train.init_t_iters: 0
      train.total_iter: 700

cases:
  As published: {result_of: as_published}
  As published, steady: {result_of: as_published, test: &steady options/published/test_IMDN_steady.yml}
  Fine-tuned: {result_of: fine_tuned}
  Fine-tuned, steady: {result_of: fine_tuned, test: *steady}

measure:
  test: options/published/test_IMDN.yml
  metrics: [lpips, psnr, tof, grid]
