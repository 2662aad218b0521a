# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune a fully converged recurrent network with the paper's method, and test the effect of applying the loss to
# all frames of a sample.
# Download the weights: python scripts/fetch_published.py rrn
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: published_RRN
base: options/published/train_RRN_DiscriminativeSpace.yml
seeds: [0, 1, 2]
reference: In the discriminative space

before:
  as_published:  # one step with a learning rate of 0, which leaves the weights unchanged
    base: options/published/train_RRN_DiscriminativeSpace.yml
    seeds: shared
    options: {train.total_iter: 1, train.init_t_iters: 0, train.optim_g.lr: 0, train.ema_decay: 0}
  init_T:
    base: options/published/train_RRN_DiscriminativeSpace.yml
    seeds: shared
    options: {train.total_iter: 301, logger.save_checkpoint_freq: 100}  # T-only training ends at iteration 300; that checkpoint is used

cases:
  As published:
    label: No fine-tuning
    result_of: as_published
  In the discriminative space:
    label: Paper's method
    options: &after_init_T
      path.pretrain_network_t: '{init_T}/models/net_t_300.pth'
      train.init_t_iters: 0
      train.total_iter: 700
  The same, from all frames:
    label: Paper's method, all frames
    options: {<<: *after_init_T, train.discriminative_opt.edge_frames: true}
  From the T of the package:
    label: Bundled start, 300 iterations
    options: &from_package
      path.pretrain_network_t: bundled_t
      train.init_t_iters: 0
      train.optim_t.lr: !!float 2e-4
      train.optim_g: {type: Muon, lr: !!float 3e-4}
      train.pixel_opt: {type: MSELoss, loss_weight: 4.0}
      train.discriminative_opt: {layers: [3, 4], relation_weight: 100.0, edge_frames: true}
      train.total_iter: 300
      train.scheduler.periods: [300]
      train.ema_decay: 0.9
      datasets.train: {num_frame: 6, batch_size_per_gpu: 2}
  The same, longer and sharper:
    label: Bundled start, 700 iterations
    options: &longer
      <<: *from_package
      train.optim_g: {type: Muon, lr: !!float 5e-4}
      train.pixel_opt: {type: MSELoss, loss_weight: 2.0}
      train.total_iter: 700
      train.scheduler.periods: [700]
      train.ema_decay: 0.99
  By the pixel loss:  # T has no effect on this case, so it is kept small to save time
    label: Pixel loss
    options:
      <<: *longer
      path.pretrain_network_t: ~
      network_t.num_feat: [4, 4, 4, 4]
      train.discriminative_opt: {content_weight: 0.0, relation_weight: 0.0}

measure:
  test: options/published/test_RRN.yml
  metrics: [lpips, psnr, tof, niqe, grid]
