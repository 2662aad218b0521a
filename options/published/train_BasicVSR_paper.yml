# yaml-language-server: $schema=../schema.json
# Unmaintained example: its settings are not tuned for this version. options/README.md lists the recommended files.
# Fine-tune the reconstruction layers of BasicSR's official BasicVSR (x4) with the method and schedule of section 4.1 of
# the paper, on cached features. This is for CPUs. On a GPU, start from options/train/BasicVSR.
# Cache each folder of training clips, and train T first:
#   python scripts/benchmarks/quality/cache_basicvsr.py WEIGHTS CLIPS datasets/paper_clips_cache --restored
#   python -m basicsr.train -opt options/published/train_BasicVSR_paper_T.yml --auto_resume
# This file has the default T. train_BasicVSR_zoo_replication.yml has the recommended settings.
name: train_BasicVSR_paper
imports: [options/published/basicvsr_cache.py]
model_type: DiscriminativeSpaceModel
host_model: SRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: clips
    type: CachedBasicVSRDataset
    dataroot_gt: datasets/paper_clips_cache

    num_frame: 3
    gt_size: 128
    by_length: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 1
    dataset_enlarge_ratio: 20

network_g:
  type: CachedBasicVSRFrame  # restores the center frame of a window, whose features already contain the whole clip

network_t:
  type: LossNetT
  color_init_scale: 1.0  # as in the measured run

path:
  pretrain_network_g: experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth
  pretrain_network_t: experiments/train_BasicVSR_paper_T/models/net_t_100000.pth

train:
  optim_g:
    type: Adam
    lr: !!float 1e-5
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-5
    betas: [0.9, 0.99]
    fused: true
  scheduler:
    type: MultiStepLR
    milestones: [1000000]  # after the last iteration, so the learning rate stays constant
    gamma: 0.5
  total_iter: 30000
  pixel_opt:
    type: HuberLoss
    delta: 0.01

logger:
  print_freq: 20
  save_checkpoint_freq: 2500
  use_tb_logger: true
