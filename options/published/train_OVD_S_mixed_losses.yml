# yaml-language-server: $schema=../schema.json
# Fine-tune ovd-s-pixel for deblurring in the stock VideoRecurrentModel, with the paper's losses and the bundled T.
# Run it with: python scripts/benchmarks/quality/run.py deblurring 'Frozen T'
name: train_OVD_S_mixed_losses
model_type: VideoRecurrentModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: filmed
    type: ClipDataset
    dataroot_gt: datasets/edvr_s/deblur/train/gt.lmdb
    dataroot_lq: datasets/edvr_s/deblur/train/lq.lmdb
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 64
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 1

network_g:
  type: STRCNN
  num_feat: 48
  batch_norm: false

path:
  pretrain_network_g: ovd-s-pixel

train:
  freeze_g: [dtb, decoder.f]  # the pretraining does not use the recurrent state
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-5  # 1e-4 undoes a part of the pretraining
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 800
  pixel_opt:
    type: HuberLoss
  perceptual_opt:
    type: DiscriminativeSpaceLoss

logger:
  print_freq: 100
  save_checkpoint_freq: 400
  use_tb_logger: false
