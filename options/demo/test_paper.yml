# yaml-language-server: $schema=../schema.json
# The demo: restore the test clips with the result of train_paper.yml.
name: demo_test_paper
model_type: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: video
    type: ClipTestDataset
    dataroot_gt: datasets/demo_video/GT
    degradation: BI
    num_frame: 5
    padding: reflection_circle

network_g:
  type: EDVR
  num_feat: 32
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 16
  num_frame: 5
  center_frame_idx: ~

path:
  pretrain_network_g: experiments/demo_train_paper/models/net_g_latest.pth
  param_key_g: params_ema

val:
  save_img: true
  suffix: out
  skip_frames: 1
  metrics:
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
