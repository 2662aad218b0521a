# yaml-language-server: $schema=../../schema.json
# Fine-tune EDVR-M (x4) with BasicSR's own EDVRModel, adding the plugin's losses through options only: a Huber pixel
# loss, and a content loss on the features of a trained, frozen T. For the recommended loss, which needs no trained T,
# see train_EDVR_M_x4_SR_REDS_LearnedLoss.yml. For the relation loss, see train_EDVR_M_x4_SR_REDS4_mixed_losses.yml.
# The weights, the rate and the length were measured with the bundled T on a smaller EDVR (docs/results.md#mixing).
name: train_EDVR_M_x4_SR_REDS_mixed_losses
model_type: EDVRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  train:
    name: REDS
    type: REDSDataset
    dataroot_gt: datasets/REDS/train_sharp.lmdb
    dataroot_lq: datasets/REDS/train_sharp_bicubic_X4.lmdb
    dataroot_flow: ~
    meta_info_file: datasets/REDS/train_sharp.lmdb/meta_info_clips.txt
    val_partition: official  # clips 240 to 269 are for validation
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 128
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 4
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

  val:
    name: REDSofficial
    type: VideoTestDataset
    dataroot_gt: datasets/REDS/val_sharp
    dataroot_lq: datasets/REDS/val_sharp_bicubic/X4
    io_backend:
      type: disk
    cache_data: false
    num_frame: 5
    padding: reflection_circle

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 64
  num_frame: 5
  deformable_groups: 8
  num_extract_block: 5
  num_reconstruct_block: 10
  center_frame_idx: ~
  hr_in: false
  with_predeblur: false
  with_tsa: true

path:
  pretrain_network_g: experiments/pretrain_EDVR_M_x4_SR_REDS/models/net_g_latest.pth
  param_key_g: params_ema  # the weights that validation and dlvr test use
  strict_load_g: true
  resume_state: ~

train:
  ema_decay: 0.98
  optim_g:
    type: Adam
    lr: !!float 1e-4
    betas: [0.9, 0.99]
  scheduler:
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  total_iter: 800  # the generator can exploit a frozen T in a longer run
  warmup_iter: -1

  pixel_opt:
    type: HuberLoss
  perceptual_opt:
    type: DiscriminativeSpaceLoss
    path: experiments/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace/models/net_t_latest.pth

val:
  val_freq: 400
  save_img: false
  skip_frames: 2
  metrics:
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
    ssim:
      type: calculate_ssim_fast
      crop_border: 8
      test_y_channel: false
    tof:
      type: calculate_tof

logger:
  print_freq: 100
  save_checkpoint_freq: 400
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~
