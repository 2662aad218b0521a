# yaml-language-server: $schema=../schema.json
# Fine-tune the official BasicVSR in the stock VideoRecurrentModel, with the paper's three losses and a frozen T.
# Run it with: python scripts/bundled_model/edvr_s/paper_losses.py mixed_basicvsr
name: train_BasicVSR_mixed_losses
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clean
    type: ClipDataset
    dataroot_gt: datasets/edvr_s/clean.lmdb
    dataroot_lq: datasets/edvr_s/clean_BIx4.lmdb
    io_backend:
      type: lmdb

    num_frame: 3
    gt_size: 144  # the flow network requires inputs of more than 32 pixels
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 1

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: ~  # the pretrained weights contain the flow network

path:
  pretrain_network_g: basicvsr-reds

train:
  freeze_g: all_but_reconstruction  # short samples would harm the propagation
  optim_g:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  total_iter: 2000
  warmup_iter: -1

  pixel_opt:
    type: HuberLoss
    loss_weight: 50.0  # chosen on EDVR; with BasicVSR, raters prefer 10 (docs/results.md#mixing)
    delta: 0.01
  perceptual_opt:
    type: DiscriminativeSpaceLoss  # ContentMatchingLoss plus RelationMatchingLoss
    path: ~  # the bundled T
    random_shift: 16
    content_weight: 1.0
    relation_weight: 1.0
    radius: 1
    layers: [1, 2, 3, 4]
    delta: 0.01

logger:
  print_freq: 100
  save_checkpoint_freq: 250
  use_tb_logger: false
