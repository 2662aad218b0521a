# yaml-language-server: $schema=../schema.json
# Test BasicVSR (x4) on Vid4 or any folder of clips. The low-quality frames are generated from the ground truth.
name: test_BasicVSR
model_type: VideoRecurrentModel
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
  type: BasicVSR
  num_feat: 64
  num_block: 30

path:
  pretrain_network_g: experiments/train_BasicVSR_LearnedLoss/models/net_g_latest.pth
  param_key_g: params_ema
  strict_load_g: true

val:
  save_img: true
  suffix: ~
  metrics:
    psnr_y:
      type: calculate_psnr
      crop_border: 0
      test_y_channel: true
