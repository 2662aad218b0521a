# The commands of studies.py. {name} is a path, {0} is the first argument of a step, and "unless PATH" skips a command if
# the path exists. A word that ends in _FLAGS passes on the user's flags.
paths:
  here: scripts/benchmarks/quality
  models: experiments/pretrained_models
  official: experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth
  wdn: experiments/pretrained_models/realesr-general-wdn-x4v3.pth
  test: results/test_BasicVSR
  paper: results/paper_BasicVSR
  clips: visualization/clips

steps:
  photos: ['python {here}/clean_photos.py datasets/clean_photos']
  fetch: ['python scripts/fetch_published.py {0}']
  film:
    - unless datasets/{1} python scripts/bundled_model/make_panned_clips.py datasets/clean_photos/{0} datasets/{1}
      --frames {2} --size 176 176 --speeds 1 1 0.05
  footage:
    - python -c 'import importlib.util as u; exit(None if u.find_spec("transformers") else "Run pip install transformers.")'
    - photos
  judge: ['python {here}/compare_crops.py {1} --gt datasets/clean_photos/val --out results/on_footage/{0} CROP_FLAGS']
  # The advice on what to fine-tune rests on the backbone recipe. The option files keep the default, and these runs have
  # their own names, so that runs from those files can still be resumed.
  from_gan:
    - dlvr sweep run options/sweep/from_GAN.yml --only {0}
      --force_yml name=from_GAN_backbone options:train.perceptual_opt:recipe=backbone
  imdn:
    - footage
    - fetch imdn
    - dlvr sweep run options/sweep/compressed_IMDN.yml --only '{1}' Ours Excess
    - judge {0} '{2}=experiments/compressed_IMDN_{3}_seed0 Ours=experiments/compressed_IMDN_Ours_seed0
      Excess=experiments/compressed_IMDN_Excess_seed0 --opt options/published/train_IMDN_photos.yml --preset web'
  video:
    - unless {official} fail 'See docs/pretrained.md.'
    - unless datasets/Vid4/GT fail 'Run this script with --help to see where to get Vid4.'
    - photos
  cache: ['film train clean_clips 7', 'python {here}/cache_basicvsr.py {official} datasets/clean_clips {0}']
  train: ['python -m basicsr.train -opt options/published/train_BasicVSR_{0}.yml --auto_resume {1}']
  restore:
    - python -m basicsr.test -opt options/published/test_BasicVSR.yml --force_yml name=test_BasicVSR_{0}
      path:pretrain_network_g={1} path:param_key_g={2}
  fine_tune:
    - train clean '--force_yml name=clean_BasicVSR_{0} train:total_iter={1} train:scheduler:periods=[{1}] {2}'
    - restore {0} experiments/clean_BasicVSR_{0}/models/net_g_{1}.pth params_ema
  restore_both:
    - python -m basicsr.test -opt options/published/test_BasicVSR.yml --force_yml name=test_BasicVSR_{0}_long
      path:pretrain_network_g={1} path:param_key_g={2} datasets:test:dataroot_gt=datasets/clean_val_long
      "datasets:test:clips=['00000','00010','00020','00030','00040']"
    - restore {0} {1} {2}
  whole:
    - train whole '--force_yml name=train_BasicVSR_{0} {1}'
    - restore_both {0} experiments/train_BasicVSR_{0}/models/net_g_500.pth params_ema
  blind: ['python {here}/compare_clips.py {1}/{clips} {2}/{clips} --out results/on_video/{0}']
  vid4:
    - dlvr evaluate --gt datasets/Vid4/GT --results {1} --out results/on_video/{0}
      --metrics dists lpips psnr tof tlp grid EVALUATE_FLAGS

studies:
  against_gan:
    - photos
    - fetch pcarn_m_l1
    - fetch pcarn_m_gan
    - dlvr sweep run options/sweep/clean_PCARN.yml --only 'Ours 3000' --force_yml seeds=[0,1,2]
    - dlvr sweep run options/sweep/clean_PCARN.yml --only 'L1 3000'
    - python {here}/compare_images.py 'Published, L1={models}/pcarn_m_l1_x4.pth'
      'Published, VGG + GAN={models}/pcarn_m_gan_x4.pth' L1=experiments/clean_PCARN_L1-3000_seed0
      'L1 + LearnedPerceptualLoss=experiments/clean_PCARN_Ours-3000_seed0'
      'L1 + LearnedPerceptualLoss=experiments/clean_PCARN_Ours-3000_seed1'
      'L1 + LearnedPerceptualLoss=experiments/clean_PCARN_Ours-3000_seed2' --opt options/published/train_PCARN_clean.yml
      --gt datasets/clean_photos/Set14 datasets/clean_photos/Urban100 --out results/against_gan IMAGE_FLAGS
  # T trains for 500 iterations, and then all layers of DMPHN for 500, on camera shake and at ten times the paper's rate.
  # The test has one two-frame clip per held-out photograph.
  on_deblurring:
    - unless {models}/dmphn.safetensors fail 'See options/published/dmphn.py.'
    - photos
    - film train clean_clips 7
    - unless datasets/clean_val_clips python scripts/bundled_model/make_panned_clips.py datasets/clean_photos/val
      datasets/clean_val_clips --frames 2 --size 192 192
    - dlvr data prepare datasets/clean_val_clips datasets/clean_shake --degradation realistic --preset camera_shake
      --scale 1 --lq-target datasets/clean_shake_blurred
    - dlvr sweep run options/sweep/clean_DMPHN.yml --only L1 Excess
    - dlvr sweep run options/sweep/clean_DMPHN.yml --only Ours Paper --force_yml seeds=[0]
    - dlvr evaluate --gt datasets/clean_shake --metrics dists lpips psnr tof --skip-frames 0 --out results/on_deblurring
      --results L1_seed0=results/clean_DMPHN_L1_seed0/{clips} L1_seed1=results/clean_DMPHN_L1_seed1/{clips}
      L1_seed2=results/clean_DMPHN_L1_seed2/{clips} Excess_seed0=results/clean_DMPHN_Excess_seed0/{clips}
      Excess_seed1=results/clean_DMPHN_Excess_seed1/{clips} Excess_seed2=results/clean_DMPHN_Excess_seed2/{clips}
      Ours_seed0=results/clean_DMPHN_Ours_seed0/{clips} Paper_seed0=results/clean_DMPHN_Paper_seed0/{clips} EVALUATE_FLAGS
  on_footage compressed: [imdn compressed L1 L1 L1]
  on_footage gan: [imdn gan 'VGG and GAN' GAN VGG-and-GAN]
  on_footage pcarn:
    - footage
    - fetch pcarn_m_gan
    - from_gan "PCARN 'PCARN L1'"
    - judge pcarn 'GAN={models}/pcarn_m_gan_x4.pth Ours=experiments/from_GAN_backbone_PCARN_seed0
      L1=experiments/from_GAN_backbone_PCARN-L1_seed0 --opt options/published/train_PCARN_clean.yml'
  on_footage realesr:
    - footage
    - python {here}/downloads.py realesr
    - from_gan "Real-ESRGAN 'Real-ESRGAN slow' 'Real-ESRGAN L1'"
    - judge realesr 'GAN={wdn} Excess=experiments/from_GAN_backbone_Real-ESRGAN_seed0
      Slow=experiments/from_GAN_backbone_Real-ESRGAN-slow_seed0 L1=experiments/from_GAN_backbone_Real-ESRGAN-L1_seed0 --preset web'
  on_footage default:
    - footage
    - python {here}/downloads.py realesr shippable_photos
    - python scripts/bundled_model/make_pairs.py datasets/shippable_photos {wdn} datasets/clean_footage
    - dlvr sweep run options/sweep/clean_footage.yml
    - judge default 'Excess=experiments/clean_footage_Excess_seed0
      Bundled=dlvr_plugin/inference/bundled/footage_sharp.safetensors L1=experiments/clean_footage_L1_seed0
      Real-ESRGAN={wdn} --preset web'
  on_video loss:
    - video
    - cache datasets/clean_clips_cache
    - restore official {official} params
    - fine_tune L1 1000 train:perceptual_opt=~
    - fine_tune seed0 1000 manual_seed=0
    - fine_tune seed1 1000 manual_seed=1
    - fine_tune seed2 1000 manual_seed=2
    - fine_tune long 3000 manual_seed=0
    - vid4 loss 'official={test}_official/{clips} L1={test}_L1/{clips} seed0={test}_seed0/{clips}
      seed1={test}_seed1/{clips} seed2={test}_seed2/{clips} long={test}_long/{clips}'
  on_video gan:
    - video
    - cache datasets/clean_clips_cache
    - train clean_GAN ''
    - restore GAN experiments/train_BasicVSR_clean_GAN/models/net_g_2000.pth params_ema
    - fine_tune seed0 1000 manual_seed=0
    - restore official {official} params
    - blind gan_blind GAN={test}_GAN seed0={test}_seed0
    - blind gan_control_blind official={test}_official GAN={test}_GAN
    - vid4 gan 'GAN={test}_GAN/{clips} seed0={test}_seed0/{clips} official={test}_official/{clips}'
  on_video whole:
    - video
    - film train clean_clips_long 15
    - film val clean_val_long 120
    - restore_both official {official} params
    - whole whole_backbone train:perceptual_opt:recipe=backbone
    - whole whole_pixel train:perceptual_opt=~
    - whole whole_backbone_low 'train:perceptual_opt:recipe=backbone train:optim_g:lr=0.000025'
    - dlvr evaluate --gt datasets/clean_val_long --results official_long={test}_official_long/{clips}
      whole_pixel_long={test}_whole_pixel_long/{clips} whole_long={test}_whole_backbone_long/{clips}
      whole_low_long={test}_whole_backbone_low_long/{clips} --out results/on_video/long --metrics lpips psnr
      --clips 00000 00010 00020 00030 00040 EVALUATE_FLAGS
    - vid4 whole 'official={test}_official/{clips} whole_pixel={test}_whole_pixel/{clips}
      whole={test}_whole_backbone/{clips} whole_low={test}_whole_backbone_low/{clips}'
  # T trains for 100,000 iterations, and then alternately with the generator for 30,000. Both use the rate 1e-5, and one
  # three-frame window of 128x128 pixels per batch. The GAN starts from the same T, and uses VGG16. To add real footage,
  # cache it into the same folder first.
  on_video paper:
    - video
    - cache 'datasets/paper_clips_cache --restored'
    - python {here}/cache_basicvsr.py {official} datasets/Vid4/GT datasets/Vid4_cache
    - train paper_T ''
    - dlvr sweep run options/sweep/paper_BasicVSR.yml --jobs 2 SWEEP_FLAGS
    - dlvr sweep table paper_BasicVSR
    - python scripts/figures/draw_schedule.py
    - restore official {official} params
    - cache datasets/clean_clips_cache
    - fine_tune seed0 1000 manual_seed=0
    - blind paper_against_official official={test}_official paper_Ours={paper}_Ours_seed0
    - blind paper_gan_against_official official={test}_official paper_Adv-VGG={paper}_Adv-VGG_seed0
    - blind paper_l1_against_official official={test}_official paper_L1={paper}_L1_seed0
    - blind paper_against_paper_gan paper_Adv-VGG={paper}_Adv-VGG_seed0 paper_Ours={paper}_Ours_seed0
    - blind against_paper paper_Ours={paper}_Ours_seed0 seed0={test}_seed0
    - blind against_paper_gan paper_Adv-VGG={paper}_Adv-VGG_seed0 seed0={test}_seed0
    - vid4 paper 'official={test}_official/{clips} paper_L1={paper}_L1_seed0/{clips}
      paper_Adv-VGG={paper}_Adv-VGG_seed0/{clips} paper_Ours={paper}_Ours_seed0/{clips} seed0={test}_seed0/{clips}'
