# yaml-language-server: $$schema=schema.json
# Fine-tune a network with an L1 loss and the learned perceptual loss.
# ${start}train -opt $folder/$step.yml --auto_resume
${imports}name: ${name}_$step
model_type: $host_model
scale: $scale  # upscaling factor
num_gpu: $num_gpu  # 0 for the CPU
manual_seed: 0  # makes the run reproducible

datasets:
  train:
    name: $quoted_name
    type: ClipDataset  # clips or single images of any size
    dataroot_gt: $gt
    dataroot_lq: $lq  # stored low-quality frames, or ~ to generate them
    degradation: $degradation  # generates the low-quality frames: BI, BD, BD_centered, motion_blur or realistic
    exclude_clips: $val_clips  # held out for validation, or too small for a sample
    io_backend:
      type: $io_backend  # use lmdb for datasets from `dlvr data prepare`, which load several times faster

    num_frame: $num_frame  # frames per sample
    gt_frames: $gt_frames
    gt_size: $gt_size  # crop size
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 2  # data loader workers; at most the number of CPU cores
    batch_size_per_gpu: $batch_size  # reduce it if you run out of memory
    dataset_enlarge_ratio: 1

  val:
    name: $quoted_name
    type: ClipTestDataset
    dataroot_gt: $val_gt
    dataroot_lq: $val_lq
    degradation: $val_degradation
    clips: $chosen  # $separation
${max_frames}    num_frame: $test_frames

$network_g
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
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [$together]
    restart_weights: [1]
    eta_min: !!float $final_lr
  total_iter: $together  # ${time}keep it equal to the period above
$schedule  pixel_opt:
    type: L1Loss
    loss_weight: 1.0
  perceptual_opt:
    type: LearnedPerceptualLoss$recipe

val:
  val_freq: $val_freq
  save_img: false
$skipped$metrics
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
