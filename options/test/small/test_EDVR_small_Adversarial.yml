# yaml-language-server: $schema=../../schema.json
# Test the result of train_EDVR_small_Adversarial.yml.
# The low-quality frames are generated from the ground truth.
name: test_EDVR_small_Adversarial
model_type: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: clips
    type: ClipTestDataset
    dataroot_gt: datasets/Vid4/GT
    degradation: BI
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
  with_tsa: false

path:
  pretrain_network_g: experiments/train_EDVR_small_Adversarial/models/net_g_latest.pth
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
