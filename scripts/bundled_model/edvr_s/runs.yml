# The runs of pretrain.py. The class Run in pixel_training.py describes the keys.

# Super-resolution pilots. Each changes one setting of the run that it merges.
sr_pilot: &sr_pilot
  task: sr
  network: &edvr
    {type: EDVR, num_feat: 32, deformable_groups: 4, num_extract_block: 2, num_reconstruct_block: 16, num_frame: 5}
  slim: true
  cpu_minutes: 8
  optimizer: SOAP
  rates: [0.002, 0.002, 0]
  batch: 4
  size: 96
  typical_speed: 4
  offset_weight: 0.02
sr_pilot_muon: {<<: *sr_pilot, optimizer: Muon}
sr_pilot_free_offsets: {<<: *sr_pilot, offset_weight: 0}
sr_pilot_matching: &matching {<<: *sr_pilot, matching: true}
sr_pilot_low_rate: {<<: *matching, rates: [0.0008, 0.0008, 0]}
sr_pilot_narrow: {<<: *matching, network: {<<: *edvr, num_feat: 24, num_reconstruct_block: 24}}
sr_pilot_wide: {<<: *matching, network: {<<: *edvr, num_feat: 40, num_reconstruct_block: 4}}
sr_pilot_full: {<<: *matching, slim: false}

# Super-resolution stages. Only the last stage may decay the rate to 0.
sr_stage_1: &sr_stage
  <<: *matching
  seed: 1
  cpu_minutes: 0
  iterations: 7000
  rates: [0.0015, 0.001]
  batch: 6
sr_stage_2: &large_crops  # larger crops keep faster motion inside the frame
  <<: *sr_stage
  start: sr_stage_1
  seed: 2
  rates: [0.001, 0.0007]
  batch: 4
  size: 128
  typical_speed: 6
  offset_weight: 0.005
sr_stage_3: {<<: *large_crops, start: sr_stage_2, seed: 3, iterations: 5000, rates: [0.0007, 0.00015], offset_weight: 0.002}
sr_stage_4: {<<: *large_crops, start: sr_stage_3, seed: 4, iterations: 800, rates: [0.00015, 0], offset_weight: 0, slim: false}

# Deblurring pilots. With hr_in, EDVR needs 48 features to represent a block of 4x4 pixels.
deblur_pilot_edvr: &deblur_pilot
  <<: *matching
  task: deblur
  network: {<<: *edvr, num_feat: 48, num_extract_block: 1, num_reconstruct_block: 8, hr_in: true, with_predeblur: true}
  cpu_minutes: 40
  rates: [0.001, 0.001, 0]
  batch: 2
  typical_speed: 8
deblur_pilot_stfan: &recurrent
  {<<: *deblur_pilot, network: {type: STFAN, num_feat: 16}, slim: false, matching: false, offset_weight: 0, size: 64}
deblur_pilot_ovd: &ovd {<<: *recurrent, network: {type: STRCNN, num_feat: 48, batch_norm: false}}
deblur_pilot_residual: &residual
  {<<: *ovd, residual: true, stateless: true, cpu_minutes: 6, batch: 6, size: 48, typical_speed: 5}

# Deblurring stages. The blur and the crops grow, because slight blur is learned first.
deblur_stage_1: &deblur_stage
  {<<: *residual, seed: 1, cpu_minutes: 0, iterations: 8000, rates: [0.0015, 0.001], batch: 8, typical_speed: 4}
deblur_stage_2: &more_blur
  {<<: *deblur_stage, start: deblur_stage_1, seed: 2, iterations: 8000, rates: [0.001, 0.0007], batch: 6, size: 64, typical_speed: 6}
deblur_stage_3: {<<: *more_blur, start: deblur_stage_2, seed: 3, iterations: 14000, rates: [0.0007, 0.0005], typical_speed: 8}
deblur_stage_4: &largest_crops
  {<<: *more_blur, start: deblur_stage_3, seed: 4, iterations: 4000, rates: [0.0005, 0.0004], batch: 4, size: 80, typical_speed: 8}
deblur_stage_5: &larger_batch
  {<<: *largest_crops, start: deblur_stage_4, seed: 5, iterations: 14000, rates: [0.0006, 0.0003], batch: 6, bfloat16: true}
deblur_stage_6: {<<: *larger_batch, start: deblur_stage_5, seed: 6, rates: [0.0003, 0]}
