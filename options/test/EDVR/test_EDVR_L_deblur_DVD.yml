# yaml-language-server: $schema=../../schema.json
# Test the result of train_EDVR_L_deblur_DVD_DiscriminativeSpace.yml.
name: test_EDVR_L_deblur_DVD
model_type: EDVRModel
scale: 1
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: DVD
    type: ClipTestDataset
    dataroot_gt: datasets/DVD/test/GT
    dataroot_lq: datasets/DVD/test/input
    num_frame: 5
    padding: replicate

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 128
  num_frame: 5
  deformable_groups: 8
  num_extract_block: 5
  num_reconstruct_block: 40
  center_frame_idx: ~
  hr_in: true
  with_predeblur: true
  with_tsa: true

path:
  pretrain_network_g: experiments/train_EDVR_L_deblur_DVD_DiscriminativeSpace/models/net_g_latest.pth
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
