# yaml-language-server: $schema=../schema.json
# Train the reconstruction layers of basicvsr-replication with the paper's losses and learning rate, on cached features.
# Differences from the paper: the crops have 80 pixels instead of 128, and T's initial phase has 20,000 iterations
# instead of 100,000.
# Run it with: python scripts/bundled_model/train_basicvsr.py basicvsr-replication
name: train_BasicVSR_zoo_replication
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
    dataroot_gt: datasets/basicvsr_zoo/cache
    repeats: {reds_027: 6, gopro_0477: 6}  # they are longer than the 68 filmed photographs, and have real motion

    num_frame: 3
    gt_size: 80

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 100

network_g:
  type: CachedBasicVSRFrame  # restores the center frame of a window, whose features already contain the whole clip

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts

path:
  pretrain_network_g: basicvsr-reds

train:
  amp: bf16  # remove this line on hardware without bfloat16 instructions, where it is slow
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
  init_t_iters: 20000  # iterations that train only T
  total_iter: 50000  # includes 30000 iterations of alternating T and G training
  pixel_opt:
    type: HuberLoss
    delta: 0.01
  discriminative_opt:
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint

logger:
  print_freq: 100
  save_checkpoint_freq: 2500
  use_tb_logger: true
