# yaml-language-server: $schema=../schema.json
# Run PCARN-M (x4) on the validation photographs.
name: test_PCARN_clean
imports: [options/published/pcarn.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto

datasets:
  test:
    name: photos
    type: ClipTestDataset
    dataroot_gt: datasets/clean_photos/val
    degradation: BI
    num_frame: 1
    padding: replicate

network_g:
  type: PCARN

path:
  pretrain_network_g: experiments/train_PCARN_clean/models/net_g_latest.pth
  param_key_g: params_ema

val:
  save_img: true
  suffix: ~
