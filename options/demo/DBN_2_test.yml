# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Evaluate a small DBN for deblurring on the held-out demo clip 000.
name: demo_DBN_2_test
model_type: VideoBaseModel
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
    num_frame: 5
    padding: replicate

network_g:
  type: DBN
  num_feat: 16
  sigmoid: false  # unlike the original DBN, so that the initial output is close to the input

path:
  pretrain_network_g: experiments/demo_DBN_1_pretrain/models/net_g_latest.pth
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
