# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Evaluate a small STRCNN (the OVD network) for deblurring on the held-out demo clip 000.
name: demo_OVD_3_test
model_type: VideoRecurrentModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: demo
    type: ClipTestDataset
    dataroot_gt: datasets/demo/train_sharp
    degradation: motion_blur
    clips: ['000']
    num_frame: -1  # whole clips

network_g:
  type: STRCNN
  num_feat: 16
  num_block: 2

path:
  pretrain_network_g: experiments/demo_OVD_2_discriminative_space/models/net_g_latest.pth
  param_key_g: params_ema
  strict_load_g: true

val:
  save_img: true
  suffix: out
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
