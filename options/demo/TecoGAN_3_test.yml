# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Evaluate a small TecoGAN generator (x4, BD) on the held-out demo clip 000.
name: demo_TecoGAN_3_test
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: demo
    type: ClipTestDataset
    dataroot_gt: datasets/demo/train_sharp
    degradation: BD
    clips: ['000']
    num_frame: -1  # whole clips

network_g:
  type: FRNet
  num_feat: 16
  num_block: 3
  degradation: BD

path:
  pretrain_network_g: experiments/demo_TecoGAN_2_discriminative_space/models/net_g_latest.pth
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
