# yaml-language-server: $schema=../../schema.json
# Test the TecoGAN generator (x4, BD) on Vid4.
# The official test code prepends 5 mirrored frames to each clip.
name: test_TecoGAN_x4_BD_Vid4
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: Vid4
    type: ClipTestDataset
    dataroot_gt: datasets/Vid4/GT
    dataroot_lq: datasets/Vid4/BDx4
    num_frame: -1  # whole clips

network_g:
  type: FRNet
  num_in_ch: 3
  num_feat: 64
  num_block: 10
  upscale: 4
  degradation: BD

path:
  pretrain_network_g: experiments/train_TecoGAN_x4_BD_REDS_DiscriminativeSpace/models/net_g_latest.pth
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
    tof_squared:  # compare this value with the paper's tOF
      type: calculate_tof
      norm: squared
