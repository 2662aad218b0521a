# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Test IMDN (x4) with flicker removal, as in dlvr restore --steady, on Vid4 or any folder of clips.
# The low-quality frames are generated from the ground truth.
name: test_IMDN_steady
imports: [options/published/imdn.py]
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
  type: IMDN

path:
  pretrain_network_g: experiments/train_IMDN_DiscriminativeSpace/models/net_g_latest.pth
  param_key_g: params_ema
  strict_load_g: true

val:
  steady: true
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
