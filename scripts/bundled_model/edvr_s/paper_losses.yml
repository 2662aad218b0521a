# The experiments of paper_losses.py, whose class Experiment describes the keys.

# The paper's settings, with separate batch statistics and nearly gray initial filters in T.
replication: {file: train_EDVR_S_replication.yml, iterations: 50000, score_every: 5000}

# edvr-s-joint, which has T's default settings and a batch of 1. The initial phase of T is a separate run, so that the
# variants below get the same T and the same samples.
recipe_t:
  file: train_EDVR_S_paper_recipe.yml
  iterations: 20000
  changes: [manual_seed=1, val=~, 'logger:keep_last=2']
recipe: &recipe {file: train_EDVR_S_paper_recipe.yml, t: recipe_t, iterations: 30000, score_every: 5000}

# Two rows of the paper's Table 4. They share the initial phase of T, so replication.py is the fairer test of these rows.
recipe_no_relation:
  {<<: *recipe, iterations: 5000, changes: ['train:discriminative_opt:relation_weight=0']}
recipe_restored_neighbors:
  {<<: *recipe, iterations: 5000, changes: ['train:discriminative_opt:fake=generated', 'datasets:train:num_frame=7']}

# The two additions that reduce the grid and the color cast.
recipe_antialiased:
  <<: *recipe
  iterations: 5000
  changes: ['train:discriminative_opt:random_shift=16', 'train:perceptual_opt={type: AntialiasingLoss, loss_weight: 0.01}']

# The paper's losses with a frozen T in two stock models, and controls with a lower pixel weight.
mixed_edvr: &edvr {file: train_EDVR_S_mixed_losses.yml, iterations: 2000, score_every: 500}
mixed_edvr_weight_10: {<<: *edvr, changes: ['train:pixel_opt:loss_weight=10', val=~]}
mixed_basicvsr: &basicvsr {file: train_BasicVSR_mixed_losses.yml, start: basicvsr-reds, iterations: 2000, score_every: 2000}
mixed_basicvsr_weight_10: {<<: *basicvsr, changes: ['train:pixel_opt:loss_weight=10']}

# The tuning runs, against which the settings of mixed_edvr were chosen.
pilot_weight_30: &pilot {<<: *edvr, iterations: 1000, changes: ['train:pixel_opt:loss_weight=30', val=~]}
pilot_weight_30_davis: {<<: *pilot, data: DAVIS_train}
pilot_weight_50_davis: {<<: *pilot, data: DAVIS_train, changes: [val=~]}
pilot_weight_80_fast:
  {<<: *pilot, changes: ['train:pixel_opt:loss_weight=80', 'train:optim_g:lr=0.00005', val=~]}
pilot_three_layers_fast:
  <<: *pilot
  changes: ['train:perceptual_opt:layers=[1,2,3]', 'train:pixel_opt:loss_weight=3', 'train:optim_g:lr=0.00005', val=~]
