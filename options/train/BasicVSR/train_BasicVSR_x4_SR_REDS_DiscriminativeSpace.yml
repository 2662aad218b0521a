# yaml-language-server: $schema=../../schema.json
# Fine-tune BasicVSR (x4), a recurrent network, on REDS with the paper's method.
# Validation is disabled because BasicSR would keep all clips in memory. Use the test file instead.
name: train_BasicVSR_x4_SR_REDS_DiscriminativeSpace
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  train:
    name: REDS
    type: REDSRecurrentDataset
    dataroot_gt: datasets/REDS/train_sharp.lmdb
    dataroot_lq: datasets/REDS/train_sharp_bicubic_X4.lmdb
    meta_info_file: datasets/REDS/train_sharp.lmdb/meta_info_clips.txt
    val_partition: REDS4  # the official weights were trained on all other clips
    test_mode: false
    io_backend:
      type: lmdb

    num_frame: 15
    gt_size: 256
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 6
    batch_size_per_gpu: 2
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: experiments/pretrained_models/flownet/spynet_sintel_final-3d2a1287.pth

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts
  norm: batch  # batch, frozen, or sync (synchronized across processes, GPU only)

path:
  # BasicSR's pretrained weights, which were trained with its own option file.
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:  # G counts from the end of init_t_iters; T counts from iteration 1, and can have its own scheduler_t
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  init_t_iters: 100000  # iterations that train only T
  total_iter: 130000  # includes 30000 iterations of alternating T and G training
  warmup_iter: -1
  flow_lr_mul: 0.125

  pixel_opt:
    type: HuberLoss
    loss_weight: 1.0
    delta: 0.01
  discriminative_opt:
    content_weight: 1.0
    relation_weight: 1.0
    layers: [1, 2, 3, 4]
    delta: 0.01
    radius: 1
    relation_distance: elementwise  # or mean
    fake: mixed  # or generated
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint
    random_shift: 16
  perceptual_opt:  # with random_shift, our best settings against the grid at 4x; the paper has neither
    type: AntialiasingLoss

logger:
  print_freq: 100
  save_checkpoint_freq: !!float 5e3
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~
