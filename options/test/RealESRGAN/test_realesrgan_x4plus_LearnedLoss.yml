# yaml-language-server: $schema=../../schema.json
# Test the result of train_realesrgan_x4plus_LearnedLoss.yml. The photographs have no motion, so there is no tOF.
name: test_realesrgan_x4plus_LearnedLoss
model_type: SRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: DIV2K
    type: ClipTestDataset
    dataroot_gt: datasets/DF2K/val/GT
    dataroot_lq: datasets/DF2K/val/LQ
    num_frame: 1

network_g:
  type: RRDBNet
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 64
  num_block: 23
  num_grow_ch: 32

path:
  pretrain_network_g: experiments/train_realesrgan_x4plus_LearnedLoss/models/net_g_latest.pth
  param_key_g: params_ema
  strict_load_g: true

val:
  save_img: true
  suffix: ~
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
