# yaml-language-server: $schema=../../schema.json
# Test the result of train_EDSR_small_Adversarial.yml.
# The low-quality frames are generated from the ground truth.
name: test_EDSR_small_Adversarial
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: clips
    type: ClipTestDataset
    dataroot_gt: datasets/Vid4/GT
    degradation: BI
    num_frame: 1
    padding: replicate

network_g:
  type: EDSR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 32
  num_block: 8
  upscale: 4
  res_scale: 1
  img_range: 255.
  rgb_mean: [0.4488, 0.4371, 0.4040]

path:
  pretrain_network_g: experiments/train_EDSR_small_Adversarial/models/net_g_latest.pth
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
