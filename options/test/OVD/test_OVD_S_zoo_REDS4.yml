# yaml-language-server: $schema=../../schema.json
# Test the deblurring model on REDS4 without skipping frames or borders, as in docs/results_appendix.md.
# On a CPU, a whole clip needs 6.5 GiB of memory. With less, set val.chunk_frames.
name: test_OVD_S_zoo_REDS4
model_type: VideoRecurrentModel
scale: 1
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  test:
    name: REDS4
    type: ClipTestDataset
    dataroot_gt: datasets/REDS/train_sharp
    dataroot_lq: datasets/REDS/train_blur
    clips: ['000', '011', '015', '020']
    num_frame: -1  # whole clips

network_g:
  type: STRCNN
  num_feat: 48
  batch_norm: false

path:
  pretrain_network_g: ovd-s-pixel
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
