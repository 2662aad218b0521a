# yaml-language-server: $schema=../schema.json
# Step 1 for the tiny EDVR: adapt its pretrained weights (x4) to panned photographs with a pixel loss, using BasicSR's
# own model class. The result is the baseline. options/README.md prepares the data.
# scripts/bundled_model/train_demo.sh trains the initial weights.
name: demo_1_pretrain
model_type: EDVRModel
scale: 4
num_gpu: auto
manual_seed: 0

datasets:
  train:
    name: demo
    type: ClipDataset
    dataroot_gt: datasets/demo/train_sharp.lmdb
    dataroot_lq: datasets/demo/train_sharp_bicubic_X4.lmdb
    exclude_clips: ['000']
    io_backend:
      type: lmdb

    num_frame: 5
    gt_frames: middle
    gt_size: 64
    interval_list: [1]
    random_reverse: true
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 0
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 20

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 16
  num_frame: 5
  deformable_groups: 4
  num_extract_block: 2
  num_reconstruct_block: 3
  with_tsa: false

path:
  pretrain_network_g: options/demo/pretrained_edvr.safetensors
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 2e-4
    betas: [0.9, 0.99]
  scheduler:
    type: CosineAnnealingRestartLR
    periods: [100]
    restart_weights: [1]
    eta_min: !!float 1e-6
  total_iter: 100
  warmup_iter: -1
  pixel_opt:
    type: CharbonnierLoss
    loss_weight: 1.0
    reduction: mean

logger:
  print_freq: 20
  save_checkpoint_freq: !!float 1e9
  use_tb_logger: true
