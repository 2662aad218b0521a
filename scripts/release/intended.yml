# The intended differences from the last release. After a release, set its version and empty the list.
# cases: a list of patterns for the names that compare.py prints
# kinds: any of new failure, exit code, weights, scores, images, files and removed
# changelog: words from the entry in docs/changelog.md, which a test looks up
release: 0.12.0
differences:
  - changelog: no longer set `random_shift` without `AntialiasingLoss`
    cases:
      - options/demo/2_discriminative_space.yml
      - options/demo/realistic.yml
      - options/published/train_IMDN_DiscriminativeSpace.yml
      - options/train/BasicVSR/*_DiscriminativeSpace.yml
      - options/train/EDSR/*_DiscriminativeSpace.yml
      - options/train/EDVR/train_EDVR_M_deblur_*_DiscriminativeSpace.yml
      - options/train/STFAN/*_DiscriminativeSpace.yml
      - options/train/TecoGAN/*_DiscriminativeSpace.yml
      - options/train/small/*_DiscriminativeSpace.yml
    kinds: [weights, scores]
  - changelog: gets the same defaults, the random shift and flips
    cases: [options/demo/train_paper.yml]
    kinds: [weights, scores]
  - changelog: batch norm layers keep learning their statistics
    cases: [options/train/OVD/*_DiscriminativeSpace.yml]
    kinds: [weights, scores]
  - changelog: frozen T had fewer than 50 updates  # only T's running statistics differ
    cases:
      - options/published/train_BasicVSR_replication_adversarial.yml
      - options/published/train_BasicVSR_zoo_paper.yml
      - options/published/train_BasicVSR_zoo_replication.yml
      - options/published/train_EDVR_S_paper.yml
      - options/published/train_OVD_S_loss_network.yml
      - options/published/train_OVD_S_paper.yml
      - options/train/EDVR/train_EDVR_L_deblur_*_DiscriminativeSpace.yml
      - options/train/EDVR/train_EDVR_M_x4_*_DiscriminativeSpace.yml
      - options/train/*/*_Adversarial.yml
    kinds: [weights]
  - changelog: The superseded experiments are gone
    cases:
      - options/published/test_BasicVSR_cached.yml
      - options/published/train_BasicVSR_paper_short.yml
      - options/published/train_EDVR_S_paper_recipe.yml
    kinds: [removed]
  - changelog: read their DAVIS clips from
    cases: [options/published/train_EDVR_S_replication.yml]
    kinds: [exit code, scores, files]
