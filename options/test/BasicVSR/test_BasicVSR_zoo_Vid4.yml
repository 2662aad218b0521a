# yaml-language-server: $schema=../../schema.json
# Test a pretrained model on Vid4 without skipping frames or borders, as in docs/results_appendix.md.
name: test_BasicVSR_zoo_Vid4
model_type: VideoRecurrentModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: Vid4
    type: VideoRecurrentTestDataset
    dataroot_gt: datasets/Vid4/GT
    dataroot_lq: datasets/Vid4/BIx4

    cache_data: true
    io_backend:
      type: disk

    num_frame: -1

network_g:
  type: BasicVSR
  num_feat: 64
  num_block: 30
  spynet_path: ~  # the pretrained weights contain the flow network

path:
  pretrain_network_g: basicvsr-learned  # or basicvsr-tuned, basicvsr-replication, or basicvsr-reds for the official weights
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
