# yaml-language-server: $schema=../../schema.json
# Test the DBN from options/train/small for deblurring on held-out clips.
# Prepare the test clips:
#   dlvr data prepare CLIPS datasets/small_test --clips A B --degradation motion_blur --blur-frames 3
name: test_DBN_small
model_type: VideoBaseModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: clips
    type: ClipTestDataset
    dataroot_gt: datasets/small_test
    dataroot_lq: datasets/small_test_motion_blur
    num_frame: 5
    padding: replicate

network_g:
  type: DBN
  num_feat: 16
  sigmoid: false  # with the sigmoid, bright areas saturated to white after short training runs

path:
  pretrain_network_g: experiments/train_DBN_small_DiscriminativeSpace/models/net_g_latest.pth
  param_key_g: params_ema
  strict_load_g: true

val:
  save_img: true
  suffix: ~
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
