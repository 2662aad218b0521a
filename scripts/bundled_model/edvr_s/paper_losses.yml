# The experiments of paper_losses.py, whose class Experiment describes the keys.

# The paper's recipe. T's own phase is a separate run, so that the ablations get the same T and the same samples.
recipe_t:
  file: train_EDVR_S_paper_recipe.yml
  iterations: 20000
  changes: [manual_seed=1, val=~, 'logger:keep_last=2']
recipe: &recipe {file: train_EDVR_S_paper_recipe.yml, t: recipe_t, iterations: 30000, score_every: 5000}

# Two rows of the paper's Table 4.
recipe_no_relation:
  {<<: *recipe, iterations: 5000, changes: ['train:discriminative_opt:relation_weight=0']}
recipe_restored_neighbors:
  {<<: *recipe, iterations: 5000, changes: ['train:discriminative_opt:fake=generated', 'datasets:train:num_frame=7']}

# The short runs that choose the settings for a frozen T.
pilot_1: &pilot
  file: train_EDVR_S_mixed_losses.yml
  iterations: 1000
  score_every: 500
  changes: ['train:perceptual_opt:layers=[1,2,3,4]', 'train:pixel_opt:loss_weight=30', 'train:optim_g:lr=0.00001', val=~]
pilot_2:
  <<: *pilot
  changes: ['train:perceptual_opt:layers=[1,2,3]', 'train:pixel_opt:loss_weight=3', 'train:optim_g:lr=0.00005', val=~]
