# yaml-language-server: $schema=../../schema.json
# Fine-tune SteadyNet (x4), the architecture of the legacy models, with the paper's method.
# Prepare the datasets: dlvr data prepare CLIPS datasets/small.lmdb --degradation BI
name: train_SteadyNet_small_DiscriminativeSpace
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: small
    type: ClipDataset
    dataroot_gt: datasets/small.lmdb
    dataroot_lq: datasets/small_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 6
    gt_size: 96
    interval_list: [1, 2]
    random_reverse: true
    use_hflip: true
    use_rot: true
    permute_channels: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 20

network_g:
  type: SteadyNet

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run
  num_feat_classifier: 64  # faster; the features used for G's loss keep the paper's width

path:
  pretrain_network_g: experiments/pretrain_SteadyNet_small/models/net_g_latest.pth
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.99
  optim_g:
    type: Muon
    lr: !!float 1e-3
  optim_t:
    type: Adam
    lr: !!float 2e-4
    betas: [0.9, 0.99]
  scheduler:  # for G; counts from the start of alternating training
    type: CosineAnnealingRestartLR
    periods: [2000]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 500  # iterations that train only T
  total_iter: 2500  # includes 2000 iterations of alternating T and G training
  warmup_iter: -1
  pixel_opt:
    type: MSELoss  # anchors edges and leaves faint texture to T
    loss_weight: 1.75
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 100.0  # with a weight of 1, this loss is a few hundred times smaller than the content loss
    layers: [3, 4]
    delta: 0.01
    radius: 1
    random_shift: 16
    edge_frames: true  # photos and first frames have no previous frame; requires joint statistics
  perceptual_opt:
    type: WarpingLoss
    loss_weight: 5.0

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  keep_last: 2
  use_tb_logger: true
