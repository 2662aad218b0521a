# yaml-language-server: $schema=../../schema.json
# Test the result of train_EDVR_M_x4_SR_REDS4_mixed_losses.yml.
# With DLVR_PATCHES=0, remove the metric tof. BasicSR then also requires a GPU.
name: test_EDVR_M_x4_SR_REDS4_mixed_losses
model_type: EDVRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: REDS4
    type: VideoTestDataset
    dataroot_gt: datasets/REDS4/GT
    dataroot_lq: datasets/REDS4/BIx4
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
  pretrain_network_g: experiments/train_EDVR_M_x4_SR_REDS4_mixed_losses/models/net_g_latest.pth
  param_key_g: params_ema
  strict_load_g: true

val:
  save_img: true
  suffix: ~  # suffix of the saved images; ~ uses the name option
  skip_frames: 2
  missing: leave-out  # if the LPIPS weights cannot be downloaded, continue without LPIPS
  metrics:
    lpips:
      type: calculate_lpips
      weights: ~  # or a local copy of torchvision's AlexNet weights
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
