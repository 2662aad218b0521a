# yaml-language-server: $schema=../schema.json
# Step 3 for the tiny EDVR: restore held-out clips of fur, grass and gravel with the result of 2_finetune_loss.yml.
name: demo_3_test_loss
model_type: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: textures
    type: ClipTestDataset
    dataroot_gt: datasets/demo_textures
    degradation: BI
    num_frame: 5
    padding: reflection_circle

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 16
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 3
  with_tsa: false

path:
  pretrain_network_g: experiments/demo_2_finetune_loss/models/net_g_latest.pth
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
