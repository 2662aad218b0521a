# yaml-language-server: $$schema=schema.json
# Fine-tuning: train only the loss network T, then alternate between T and the pretrained generator G.
# ${start}train -opt $folder/1_discriminative_space.yml --auto_resume
${imports}name: ${name}_1_discriminative_space
model_type: DiscriminativeSpaceModel
host_model: $host_model
scale: $scale  # upscaling factor
num_gpu: $num_gpu  # 0 for the CPU
manual_seed: 0  # makes the run reproducible

datasets:
  train:
    name: $quoted_name
    type: ClipDataset  # clips of any length and size
    dataroot_gt: $gt
    dataroot_lq: $lq  # stored low-quality frames, or ~ to generate them
    degradation: $degradation  # generates the low-quality frames: BI, BD, BD_centered, motion_blur or realistic
    exclude_clips: $val_clips  # held out for validation, or too small for a sample
    io_backend:
      type: $io_backend  # use lmdb for datasets from `dlvr data prepare`, which load several times faster

    num_frame: $num_frame  # frames per sample
    gt_size: $gt_size  # crop size; must not exceed the frame size of the smallest clip
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 2  # data loader workers; at most the number of CPU cores
    batch_size_per_gpu: $batch_size  # reduce it if you run out of memory
    dataset_enlarge_ratio: 1

  val:
    name: $quoted_name
    type: ClipTestDataset  # whole clips from folders, LMDBs or videos
    dataroot_gt: $val_gt
    dataroot_lq: $val_lq
    degradation: $val_degradation
    clips: $chosen  # $separation
${max_frames}    num_frame: $test_frames
    padding: $padding

$network_g
network_t:
  type: LossNetT

path:
  pretrain_network_g: $weights
  param_key_g: $param_key
  resume_state: ~

train:
$precision$frozen  ema_decay: 0.99
  optim_g:
    type: Adam
    lr: !!float $tuning_lr
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:  # for G, counted from the start of alternating training
    type: CosineAnnealingRestartLR
    periods: [$together]
    restart_weights: [1]
    eta_min: !!float $final_lr
  scheduler_t:
    type: MultiStepLR
    milestones: [1000000]  # never reached, so the learning rate is constant
    gamma: 0.5
  init_t_iters: $alone  # iterations that train only T
  total_iter: $total  # ${time}includes init_t_iters, followed by alternating training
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
    random_shift: $random_shift
  perceptual_opt:  # with random_shift, our best settings against the grid at 4x; the paper has neither
    type: AntialiasingLoss

val:
  val_freq: $val_freq
  save_img: false
  skip_frames: $skip_frames  # frames to ignore at each end of a clip, as in the paper
$metrics
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
    ssim:
      type: calculate_ssim_fast
      crop_border: 8
      test_y_channel: false
$temporal_metrics
logger:
  print_freq: $print_freq
  save_checkpoint_freq: $save_every
  use_tb_logger: true  # tensorboard --logdir tb_logger
  keep_last: 3  # number of checkpoints to keep; ~ keeps all
