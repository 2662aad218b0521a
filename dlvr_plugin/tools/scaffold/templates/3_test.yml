# yaml-language-server: $$schema=schema.json
# Restore the validation clips and compute their metrics.
# ${start}test -opt $folder/$test.yml
${imports}name: ${name}_$test
model_type: $host_model
scale: $scale  # upscaling factor
num_gpu: auto  # 0 for the CPU
manual_seed: 0  # makes the run reproducible

datasets:
  test:
    name: $quoted_name
    type: ClipTestDataset  # whole clips from folders, LMDBs or videos
    dataroot_gt: $val_gt
    dataroot_lq: $val_lq
    degradation: $val_degradation
    clips: $chosen  # $separation
    num_frame: $test_frames
    padding: $padding

$network_g
path:
  pretrain_network_g: experiments/$trained/models/net_g_latest.pth
$average
val:
  save_img: true  # saved to results/${name}_$test
  skip_frames: $skip_frames  # frames to ignore at each end of a clip, as in the paper
$metrics
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
    ssim:
      type: calculate_ssim_fast
      crop_border: 8
      test_y_channel: false
$temporal_metrics