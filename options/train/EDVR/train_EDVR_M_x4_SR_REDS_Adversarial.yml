# yaml-language-server: $schema=../../schema.json
# Fine-tune EDVR-M (x4) on REDS with T as a sequence discriminator and a VGG19 perceptual loss.
# This is the "Our T w/ Adv+VGG" baseline in Table 4 of the paper. It uses the same data and schedule as
# train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml.
name: train_EDVR_M_x4_SR_REDS_Adversarial
model_type: AdversarialModel
host_model: EDVRModel
scale: 4
num_gpu: auto  # set to 0 to run on the CPU
manual_seed: 0

datasets:
  train:
    name: REDS
    type: REDSRecurrentDataset
    dataroot_gt: datasets/REDS/train_sharp.lmdb
    dataroot_lq: datasets/REDS/train_sharp_bicubic_X4.lmdb
    meta_info_file: datasets/REDS/train_sharp.lmdb/meta_info_clips.txt
    val_partition: official  # clips 240 to 269 are for validation
    test_mode: false
    io_backend:
      type: lmdb

    num_frame: 5
    gt_size: 128
    interval_list: [1]
    random_reverse: false
    use_hflip: true
    use_rot: true

    num_worker_per_gpu: 4
    batch_size_per_gpu: 4
    dataset_enlarge_ratio: 200
    prefetch_mode: ~

  val:
    name: REDSofficial
    type: VideoTestDataset
    dataroot_gt: datasets/REDS/val_sharp
    dataroot_lq: datasets/REDS/val_sharp_bicubic/X4
    io_backend:
      type: disk
    cache_data: false
    num_frame: 5
    padding: reflection_circle

network_g:
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: 64
  num_frame: 5
  deformable_groups: 8
  num_extract_block: 5
  num_reconstruct_block: 10
  center_frame_idx: ~
  hr_in: false
  with_predeblur: false
  with_tsa: true

network_t:
  type: LossNetT
  color_init_scale: 0.2  # not in the paper, which specifies no initialization; reduces colored artifacts
  norm: batch  # batch, frozen, or sync (synchronized across processes, GPU only)

path:
  # Alternatively, use BasicSR's pretrained weights.
  pretrain_network_g: experiments/pretrain_EDVR_M_x4_SR_REDS/models/net_g_latest.pth
  param_key_g: params_ema  # the weights that validation and dlvr test use
  strict_load_g: true
  resume_state: ~

train:
  optim_g:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  optim_t:
    type: Adam
    lr: !!float 1e-5
    weight_decay: 0
    betas: [0.9, 0.99]
  scheduler:  # G counts from the end of init_t_iters; T counts from iteration 1, and can have its own scheduler_t
    type: MultiStepLR
    milestones: [200000]
    gamma: 0.5

  init_t_iters: 100000  # iterations that train only T
  total_iter: 130000  # includes 30000 iterations of alternating T and G training
  warmup_iter: -1

  pixel_opt:
    type: HuberLoss
    loss_weight: 1.0
    delta: 0.01
  # The paper does not specify the loss weights, so these follow ESRGAN (L1 0.01, perceptual 1, adversarial 0.005). With
  # delta 0.01, the Huber loss is about 0.01 times the L1 loss for errors larger than delta.
  perceptual_opt:
    type: PerceptualLoss
    layer_weights:
      conv5_4: 1
    vgg_type: vgg19
    use_input_norm: true
    range_norm: false
    perceptual_weight: 1.0
    style_weight: 0
    criterion: l1
  adversarial_opt:
    weight: !!float 5e-3
    gan_type: vanilla  # or lsgan, or relativistic
    radius: 1
    update_interval: 1
    update_threshold: ~  # or 0.4, as in TecoGAN-PyTorch, to pause T's updates when its margin reaches that value
    fake: mixed  # or generated, as in other video GANs (use num_frame: 7)
    bn_statistics: per_sequence  # real and fake sequences are normalized separately; the default is joint

val:
  val_freq: !!float 5e3
  save_img: false
  skip_frames: 2
  metrics:
    psnr:
      type: calculate_psnr_fast
      crop_border: 8
      test_y_channel: false
    ssim:
      type: calculate_ssim_fast
      crop_border: 8
      test_y_channel: false
    tof:
      type: calculate_tof

logger:
  print_freq: 100
  save_checkpoint_freq: !!float 5e3
  use_tb_logger: true
  wandb:
    project: ~
    resume_id: ~
