# The runs of pretrain.py. The class Run in pixel_training.py describes the keys.

# Super-resolution pilots. Each changes one setting of the run that it merges.
sr_pilot: &sr_pilot
  task: sr
  network: &edvr
    {type: EDVR, num_feat: 32, deformable_groups: 4, num_extract_block: 2, num_reconstruct_block: 16, center_frame_idx: 2}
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
