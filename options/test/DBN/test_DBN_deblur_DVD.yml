# yaml-language-server: $schema=../../schema.json
# Test DBN for deblurring on the test clips of DVD.
name: test_DBN_deblur_DVD
model_type: VideoBaseModel
scale: 1
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: DVD
    type: ClipTestDataset
    dataroot_gt: datasets/DVD/test/GT
    dataroot_lq: datasets/DVD/test/input
    num_frame: 5
    padding: replicate

network_g:
  type: DBN
  num_in_ch: 3
  num_feat: 64
  sigmoid: true
  norm_eps: !!float 1e-3

path:
  pretrain_network_g: experiments/pretrain_DBN_deblur_DVD/models/net_g_latest.pth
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
