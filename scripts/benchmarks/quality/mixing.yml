# The generators and the runs of mixing.py.
generators:  # the option file in options/published, its starting weights, and the runs of each table
  # iterations gives a control with cheaper steps the training time of the defaults.
  basicvsr:
    file: train_BasicVSR_mixed_losses.yml
    start: basicvsr-reds
    iterations: {lpips: 890}
    validation: [defaults, l1, long, learning, unscaled_t]
    test: [defaults, learning, untrained_t, old_t, lpips]
    seeds: {defaults: [0, 1, 2]}
  edvr:
    file: train_EDVR_S_mixed_losses.yml
    start: edvr-s-pixel
    iterations: {lpips: 840}
    validation: [defaults]
    test: [defaults, learning, untrained_t, old_t, lpips]
    seeds: {defaults: [0, 1, 2]}
  ovd:
    file: train_OVD_S_mixed_losses.yml
    start: ovd-s-pixel
    validation: [defaults, faster, deblurring_t]
    test: [defaults, deblurring_t]

# train and data replace keys of the file's sections train and datasets.train. t is the run or the flag that provides T.
runs:
  defaults: {}
  long: {train: {total_iter: 2400}}
  l1:
    train:
      pixel_opt: &l1 {type: CombinedLoss, losses: [{type: L1Loss}]}  # the sum passes on only the center frame
      perceptual_opt: {type: DiscriminativeSpaceLoss, loss_weight: 100.0}
  learning: {train: {perceptual_opt: {type: DiscriminativeSpaceLoss, train_t: true}}}
  untrained_t:  # with a rate of 0, T stays untrained, and uses batch statistics
    train: {perceptual_opt: {type: DiscriminativeSpaceLoss, train_t: true, lr: 0.0, network_t: {type: LossNetT}}}
  old_t: {t: old_t}
  unscaled_t: {t: start_t}
  lpips:  # the benchmark's tuned weight
    train:
      pixel_opt: *l1
      perceptual_opt: {type: CombinedLoss, losses: [{type: LPIPSLoss, net: alex, loss_weight: 0.3, random_shift: 16}]}
  faster: {train: {optim_g: {type: Adam, lr: 4.0e-5, betas: [0.9, 0.99]}}}
  train_deblurring_t: {file: train_OVD_S_loss_network.yml}
  deblurring_t: {t: train_deblurring_t}

  # Three changes to a learning T: its last layer at full scale, a higher learning rate, and AntialiasingLoss.
  no_change:
    data: &four {batch_size_per_gpu: 4}
    train: &longer
      total_iter: 2500
      ema_decay: 0.998
      perceptual_opt: &slow {type: DiscriminativeSpaceLoss, train_t: true, lr: 1.0e-5}
  all_changes:
    t: start_t
    data: *four
    train: &all
      <<: *longer
      pixel_opt: {type: CombinedLoss, losses: [{type: HuberLoss}, {type: AntialiasingLoss, loss_weight: 0.01}]}
      perceptual_opt: &fast {type: DiscriminativeSpaceLoss, train_t: true, lr: 3.0e-5}
  without_scale: {data: *four, train: *all}
  without_rate: {t: start_t, data: *four, train: {<<: *all, perceptual_opt: *slow}}
  without_antialiasing: {t: start_t, data: *four, train: {<<: *longer, perceptual_opt: *fast}}
