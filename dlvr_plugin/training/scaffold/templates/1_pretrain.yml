# yaml-language-server: $$schema=schema.json
# Step 1: pretrain the generator with a pixel loss. The model is the framework's own.
# dlvr train -opt $folder/1_pretrain.yml --auto_resume
name: ${name}_1_pretrain
model_type: $host_model
scale: $scale  # factor between the sizes of ground truth and low quality
num_gpu: $num_gpu  # 0 for the CPU
manual_seed: 0  # the same seed, data and options give the same run

datasets:
  train:
    name: $name
    type: ClipDataset  # clips of any length and size
    dataroot_gt: $gt
    dataroot_lq: $lq  # stored low-quality frames, or ~ to generate them
    degradation: $degradation  # generates the low-quality frames: BI, BD, motion_blur or realistic
    exclude_clips: $val_clips  # held out for validation, or smaller than gt_size
    io_backend:
      type: $io_backend  # lmdb for stores that `dlvr data prepare` made, which are read several times faster

    num_frame: $num_frame  # frames per sample
    gt_frames: $gt_frames  # the frames that the network restores
    gt_size: $gt_size  # side of the crops, at most that of the smallest clip
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 2  # processes that read; the number of cores at most
    batch_size_per_gpu: $batch_size  # lower it where memory is short
    dataset_enlarge_ratio: 1

  val:
    name: $name
    type: ClipTestDataset  # whole clips, in folders, LMDBs or videos
    dataroot_gt: $val_gt
    dataroot_lq: $val_lq
    degradation: $val_degradation
    clips: $chosen  # those kept for validation
    num_frame: $test_frames
    padding: $padding

$network_g
path:
  pretrain_network_g: ~
  resume_state: ~

train:
$precision  ema_decay: $ema_decay
  optim_g:
    type: Adam
    lr: !!float $lr
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [$pretrain_iters]  # as total_iter
    restart_weights: [1]
    eta_min: !!float 1e-7
  total_iter: $pretrain_iters  # ${time}the framework pretrains on REDS for 600000
  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean

val:
  val_freq: $val_freq
  save_img: false
  skip_frames: $skip_frames  # at each end of a clip, as the paper measures
  metrics:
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
  keep_last: 3  # checkpoints; ~ for all
