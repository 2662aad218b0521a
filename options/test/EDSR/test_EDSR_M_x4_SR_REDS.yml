# yaml-language-server: $schema=../../schema.json
# Test EDSR-M (x4) frame by frame on the validation clips of REDS.
name: test_EDSR_M_x4_SR_REDS
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: REDSofficial
    type: VideoTestDataset
    dataroot_gt: datasets/REDS/val_sharp
    dataroot_lq: datasets/REDS/val_sharp_bicubic/X4
    io_backend:
      type: disk
    cache_data: false
    num_frame: 1
    padding: replicate

network_g:
  type: EDSR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 64
  num_block: 16
  upscale: 4
  res_scale: 1
  img_range: 255.
  rgb_mean: [0.4488, 0.4371, 0.4040]

path:
  pretrain_network_g: experiments/train_EDSR_M_x4_SR_REDS_DiscriminativeSpace/models/net_g_latest.pth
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
