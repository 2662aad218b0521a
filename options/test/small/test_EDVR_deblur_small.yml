# yaml-language-server: $schema=../../schema.json
# Test the small EDVR from options/train/small for deblurring on held-out clips.
# Prepare the test clips:
#   dlvr data prepare CLIPS datasets/small_test --clips A B --degradation motion_blur --blur-frames 3
name: test_EDVR_deblur_small
model_type: EDVRModel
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
    padding: reflection_circle

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 32
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 4
  hr_in: true
  with_predeblur: true
  with_tsa: false

path:
  pretrain_network_g: experiments/train_EDVR_deblur_small_DiscriminativeSpace/models/net_g_latest.pth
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
