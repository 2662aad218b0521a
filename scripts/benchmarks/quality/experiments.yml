# The tables of run.py. plan.py describes the keys, and clip_sets.py the sets. A table's section shared applies
# to all its rows.

# Each loss gets the same data, layers and training time, so cheaper losses get more iterations. These numbers take
# 14 minutes each on an AMD EPYC core (Zen 3).
losses:
  start: basicvsr-reds
  sets: [Vid4, REDS]
  rated: &learning The paper's losses, learning T
  also_rated: [basicvsr-replication]
  shared:
    file: &basicvsr train_BasicVSR_mixed_losses.yml
    options:
      datasets.train.gt_frames: middle
      train.pixel_opt: {type: L1Loss}
    weighted: [train.perceptual_opt.loss_weight]
  rows:
    Only L1: {iterations: 4950, options: {train.perceptual_opt: ~}, weighted: []}
    VGG16:  # the layers and weights of BasicSR's files for Real-ESRGAN
      iterations: 1340
      options:
        train.perceptual_opt: &vgg
          type: PerceptualLoss
          vgg_type: vgg16
          layer_weights: {conv1_2: 0.1, conv2_2: 0.1, conv3_3: 1, conv4_3: 1, conv5_3: 1}
          perceptual_weight: 1.0
      weighted: [train.perceptual_opt.perceptual_weight]
    VGG16 and GAN:
      iterations: 365
      options:
        model_type: SRGANModel
        network_d: {type: UNetDiscriminatorSN, num_in_ch: 3}
        train.optim_d: {type: Adam, lr: 1.0e-4, betas: [0.9, 0.99]}
        train.perceptual_opt: *vgg
        train.gan_opt: {type: GANLoss, gan_type: vanilla, loss_weight: 0.1}
      weighted: [train.perceptual_opt.perceptual_weight, train.gan_opt.loss_weight]
    LPIPS:
      iterations: 4400
      factor: 0.3333
      options:
        train.perceptual_opt: &lpips {type: LPIPSLoss, net: alex, loss_weight: 0.3, random_shift: 16}
    LPIPS and AntialiasingLoss:
      iterations: 4250
      factor: 3
      options: {train.pixel_opt: {type: AntialiasingLoss, l1_weight: 1.0}, train.perceptual_opt: *lpips}
    The paper's losses, frozen T:
      iterations: 4050
      options:
        datasets.train.gt_frames: all
        train.pixel_opt: {type: HuberLoss}
        train.perceptual_opt: {type: DiscriminativeSpaceLoss, loss_weight: 1.0}
    *learning :
      iterations: 2500
      options:
        datasets.train.gt_frames: all
        train.pixel_opt: {type: HuberLoss}
        train.perceptual_opt: {type: DiscriminativeSpaceLoss, loss_weight: 1.0, train_t: true}
    The learned loss:
      iterations: 3850
      options: {train.perceptual_opt: {type: LearnedPerceptualLoss, loss_weight: 1.0}}

# The tuned defaults of a learning T, one at a time.
learning_basicvsr:
  start: basicvsr-reds
  sets: [DAVIS]
  shared:
    file: *basicvsr
    iterations: 2500
    options: {datasets.train.batch_size_per_gpu: 4, train.perceptual_opt.train_t: true}
  rows:
    Tuned defaults: &tuned {seeds: [0, 1, 2]}
    Without antialiasing: &no_terms {options: {train.perceptual_opt.antialiasing_weight: 0.0}}
    Without the higher rate: &slow {options: {train.perceptual_opt.lr: 1.0e-5}}
    Without the full scale: {options: {train.perceptual_opt.full_scale: false}}
    Without all three: &none
      options:
        train.perceptual_opt.lr: 1.0e-5
        train.perceptual_opt.antialiasing_weight: 0.0
        train.perceptual_opt.full_scale: false
    Blend at the PSNR without the full scale: {blend: Tuned defaults, psnr_of: Without the full scale}
    Blend at the PSNR without all three: &blend {blend: Tuned defaults, psnr_of: Without all three}
learning_edvr:
  start: edvr-s-pixel
  sets: [DAVIS]
  rated: Tuned defaults
  shared:
    file: &edvr train_EDVR_S_mixed_losses.yml
    options: {train.perceptual_opt.train_t: true}
  rows:
    Tuned defaults: *tuned
    Without antialiasing: *no_terms
    Without the higher rate: *slow
    Twice the weight instead of the full scale:
      options:
        train.perceptual_opt.full_scale: false
        train.perceptual_opt.loss_weight: 2.0
        train.perceptual_opt.antialiasing_weight: 0.005
    Without all three: *none
    Blend at the PSNR of twice the weight: {blend: Tuned defaults, psnr_of: Twice the weight instead of the full scale}
    Blend at the PSNR without all three: *blend

# The short runs of the mixing guide, with a frozen T.
short_basicvsr:
  start: basicvsr-reds
  sets: [Vid4, REDS]
  rated: &frozen Frozen T
  shared: {file: *basicvsr}
  rows:
    *frozen : {seeds: [0, 1, 2]}
    Untrained T: &untrained  # with a rate of 0, T stays untrained, and uses batch statistics
      options:
        train.perceptual_opt: {type: DiscriminativeSpaceLoss, train_t: true, lr: 0.0, network_t: {type: LossNetT}}
short_edvr:
  start: edvr-s-pixel
  sets: [Vid4, REDS]
  rated: *frozen
  shared: {file: *edvr}
  rows:
    *frozen : {seeds: [0, 1, 2]}
    Untrained T: *untrained
    L1 and LPIPS:  # 840 iterations take the same time
      options: {train.total_iter: 840, train.pixel_opt: {type: L1Loss}, train.perceptual_opt: *lpips}
frozen_t:
  start: basicvsr-reds
  sets: [DAVIS]
  shared: {file: *basicvsr}
  rows:
    *frozen : {}
    L1 instead of HuberLoss: {options: {train.pixel_opt: {type: L1Loss}}}
    Three times the iterations: {options: {train.total_iter: 2400}}
    Full scale: {options: {train.perceptual_opt.full_scale: true}}
    Learning T: {options: {train.perceptual_opt.train_t: true}}
    Learning T, L1: {options: {train.perceptual_opt.train_t: true, train.pixel_opt: {type: L1Loss}}}
    Learning T, L1 and single frames:
      options: {train.perceptual_opt.train_t: true, train.pixel_opt: {type: L1Loss}, datasets.train.gt_frames: middle}

deblurring:
  start: ovd-s-pixel
  sets: [REDS_deblurring]
  rated: &ovd_paper The paper's method, shortened
  shared: {file: train_OVD_S_mixed_losses.yml}
  rows:
    Only L1: {file: train_OVD_S_learned.yml, options: {train.perceptual_opt: ~}}
    *frozen : {}
    Frozen T, trained for deblurring: {t: train_OVD_S_loss_network.yml}
    Learning T: {options: {train.perceptual_opt.train_t: true}}
    *ovd_paper : {file: train_OVD_S_paper.yml, seeds: [0, 1, 2]}
    The learned loss: {file: train_OVD_S_learned.yml}

# The included models, and the two runs with the paper's settings.
models_basicvsr:
  start: basicvsr-reds
  sets: [Vid4, REDS]
  rated: basicvsr-replication
  squared_tof: true
  rows:
    basicvsr-replication: {model: basicvsr-replication}
    basicvsr-paper: {model: basicvsr-paper}
    basicvsr-learned: {model: basicvsr-learned}
models_edvr:
  start: edvr-s-pixel
  sets: [Vid4, REDS]
  rated: edvr-s-replication
  squared_tof: true
  rows:
    edvr-s-replication: {file: &full_edvr train_EDVR_S_replication.yml}
    edvr-s-paper: {model: edvr-s-paper}
    edvr-s-learned: {model: edvr-s-learned}
checkpoints_basicvsr:
  start: basicvsr-reds
  sets: [DAVIS]
  rows:
    Iteration: {file: train_BasicVSR_zoo_replication.yml, checkpoints: [25000, 30000, 35000, 40000, 45000, 50000]}
checkpoints_edvr:
  start: edvr-s-pixel
  sets: [DAVIS_crops]
  rows:
    Iteration:
      file: *full_edvr
      checkpoints: [5000, 10000, 15000, 20000, 25000, 30000, 35000, 40000, 45000, 50000]
