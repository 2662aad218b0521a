# yaml-language-server: $schema=../schema.json
# Baseline: fine-tune DMPHN on camera shake with an adversarial loss and LPIPS. T is the discriminator.
# See dmphn.py for the weights. Prepare the dataset: dlvr data prepare CLIPS datasets/small.lmdb
name: train_DMPHN_Adversarial
imports: [options/published/dmphn.py]  # a custom class
model_type: AdversarialModel
host_model: SRModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: small
    type: ClipDataset
    dataroot_gt: datasets/small.lmdb
    degradation: {type: realistic, preset: camera_shake}
    io_backend:
      type: lmdb

    num_frame: 3
    gt_size: 80  # about as many pixels per batch as in train_DMPHN_LearnedLoss.yml
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: DMPHN

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: experiments/pretrained_models/dmphn.safetensors
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float 5e-5
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:  # for G; counts from the start of alternating training
    type: CosineAnnealingRestartLR
    periods: [500]
    restart_weights: [1]
    eta_min: !!float 1e-6
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  init_t_iters: 0
  total_iter: 500
  warmup_iter: -1
  pixel_opt:
    type: HuberLoss
    loss_weight: 1.0
    delta: 0.01
  adversarial_opt:
    weight: 0.005
    random_shift: 16
  perceptual_opt:
    type: LPIPSLoss
    loss_weight: 1.0
    net: squeeze
    weights: ~

logger:
  print_freq: 50
  save_checkpoint_freq: 250
  keep_last: 2
  use_tb_logger: true
