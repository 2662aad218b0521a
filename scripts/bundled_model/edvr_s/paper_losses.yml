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
