# yaml-language-server: $$schema=schema.json
# Restore the clips kept for validation, and measure them.
# dlvr test -opt $folder/$test.yml
${imports}name: ${name}_$test
model_type: $host_model
scale: $scale  # factor between the sizes of ground truth and low quality
num_gpu: auto  # 0 for the CPU
manual_seed: 0  # the same seed, data and options give the same run

datasets:
  test:
    name: $name
    type: ClipTestDataset  # whole clips, in folders, LMDBs or videos
    dataroot_gt: $val_gt
    dataroot_lq: $val_lq
    degradation: $val_degradation
    clips: $chosen  # those kept for validation
    num_frame: $test_frames
    padding: $padding

$network_g
path:
  pretrain_network_g: experiments/$trained/models/net_g_latest.pth
$average
val:
  save_img: true  # to results/${name}_$test
  skip_frames: $skip_frames  # at each end of a clip, as the paper measures
  metrics:
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
    ssim:
      type: calculate_ssim_fast
      crop_border: 8
      test_y_channel: false
$temporal_metrics