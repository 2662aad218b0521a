# yaml-language-server: $schema=../../schema.json
# Test BasicVSR (x4) on REDS4, the only clips of REDS that BasicSR's official weights were not trained on.
name: test_BasicVSR_x4_SR_REDS
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: REDS4
    type: VideoRecurrentTestDataset
    dataroot_gt: datasets/REDS4/GT
    dataroot_lq: datasets/REDS4/BIx4
    io_backend:
      type: disk
    cache_data: true
    num_frame: -1

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: experiments/pretrained_models/flownet/spynet_sintel_final-3d2a1287.pth

path:
  pretrain_network_g: experiments/train_BasicVSR_x4_SR_REDS_DiscriminativeSpace/models/net_g_latest.pth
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
