# yaml-language-server: $schema=../schema.json
# Test the small RRN (x4) on Vid4 or any folder of clips.
# The low-quality frames are generated from the ground truth.
name: test_RRN
model_type: DiscriminativeSpaceModel
host_model: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: clips
    type: ClipTestDataset
    dataroot_gt: datasets/Vid4/GT
    degradation: BI
    num_frame: -1  # whole clips

network_g:
  type: RRN
  value_range: 255

path:
  pretrain_network_g: experiments/my_RRN/models/net_g_latest.pth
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
