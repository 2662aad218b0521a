# yaml-language-server: $schema=../schema.json
# Validate the reconstruction layers of the official BasicVSR on the cached features of five DAVIS clips.
# Run it with: python scripts/benchmarks/quality/replication.py settings
name: test_BasicVSR_cached_DAVIS
imports: [options/published/basicvsr_cache.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  test:
    name: DAVIS
    type: CachedBasicVSRTestDataset
    dataroot_gt: datasets/benchmark/DAVIS
    cache: datasets/benchmark/DAVIS_cache
    degradation: BI
    num_frame: 1

network_g:
  type: CachedBasicVSRFrame

path:
  pretrain_network_g: basicvsr-reds

val:
  save_img: true
  suffix: ~
