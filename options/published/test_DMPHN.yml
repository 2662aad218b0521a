# yaml-language-server: $schema=../schema.json
# Test DMPHN on clips with camera shake. Prepare them:
#   dlvr data prepare CLIPS datasets/shake_test --degradation realistic --preset camera_shake --scale 1 \
#     --lq-target datasets/shake_test_blurred
name: test_DMPHN
imports: [options/published/dmphn.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 1
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: clips
    type: ClipTestDataset
    dataroot_gt: datasets/shake_test
    dataroot_lq: datasets/shake_test_blurred
    num_frame: 1
    padding: replicate

network_g:
  type: DMPHN

path:
  pretrain_network_g: experiments/my_DMPHN/models/net_g_latest.pth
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
