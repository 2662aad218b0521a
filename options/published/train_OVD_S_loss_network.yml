# yaml-language-server: $schema=../schema.json
# Train only a loss network T for deblurring, on the output of ovd-s-pixel. It starts from the bundled T.
# Run it with: python scripts/benchmarks/quality/run.py deblurring 'Frozen T, trained for deblurring'
name: train_OVD_S_loss_network
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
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

network_t:
  type: LossNetT

path:
  pretrain_network_g: ovd-s-pixel
  pretrain_network_t: bundled_t

train:
  optim_g: {type: Adam, lr: !!float 1e-5}  # required, but unused
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 1500
  total_iter: 1500
  discriminative_opt:
    random_shift: 0  # as in the paper

logger:
  print_freq: 100
  save_checkpoint_freq: 500
  use_tb_logger: false
