# yaml-language-server: $schema=../../schema.json
# Test a pretrained model on Vid4 without skipping frames or borders, as in docs/results_appendix.md.
name: test_EDVR_S_zoo_Vid4
model_type: EDVRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: Vid4
    type: VideoTestDataset
    dataroot_gt: datasets/Vid4/GT
    dataroot_lq: datasets/Vid4/BIx4

    cache_data: false
    io_backend:
      type: disk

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
  pretrain_network_g: edvr-s-pixel  # or edvr-s-learned, edvr-s-paper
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
      crop_border: 0
      test_y_channel: false
    psnr_y:
      type: calculate_psnr_fast
      crop_border: 0
      test_y_channel: true
    ssim:
      type: calculate_ssim_fast
      crop_border: 0
      test_y_channel: false
    tof:
      type: calculate_tof
