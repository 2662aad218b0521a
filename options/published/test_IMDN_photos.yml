# yaml-language-server: $schema=../schema.json
# Run IMDN (x4) on the validation photographs.
name: test_IMDN_photos
imports: [options/published/imdn.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto

datasets:
  test:
    name: photos
    type: ClipTestDataset
    dataroot_gt: datasets/photos/val
    degradation: BI
    num_frame: 1
    padding: replicate

network_g:
  type: IMDN

path:
  pretrain_network_g: experiments/train_IMDN_DiscriminativeSpace/models/net_g_latest.pth
  param_key_g: params_ema

val:
  save_img: true
  suffix: ~
