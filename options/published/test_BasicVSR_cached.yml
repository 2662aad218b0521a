# yaml-language-server: $schema=../schema.json
# Test BasicVSR (x4) on cached features, after training only its reconstruction layers. Cache the clips first:
#   python scripts/benchmarks/quality/cache_basicvsr.py WEIGHTS datasets/Vid4/GT datasets/Vid4_cache
name: test_BasicVSR_cached
imports: [options/published/basicvsr_cache.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: clips
    type: CachedBasicVSRTestDataset
    dataroot_gt: datasets/Vid4/GT
    cache: datasets/Vid4_cache
    degradation: BI
    num_frame: 1

network_g:
  type: CachedBasicVSRFrame

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth

val:
  save_img: true
  suffix: ~
