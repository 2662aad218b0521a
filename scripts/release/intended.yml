# The intended differences from the last release. After a release, set its version and empty the list.
# cases: a list of patterns for the names that compare.py prints
# kinds: any of new failure, exit code, weights, scores, images, files and removed
# changelog: words from the entry in docs/changelog.md, which a test looks up
release: 0.9.0
differences:
  - cases: ['models/OwnStep/*', 'models/OwnStepWithClosure/*']
    kinds: [new failure, scores, files, weights]
    changelog: never saves weights that are not finite
  - cases: ['models/PassesMore/dlvr', 'models/Unfreezes/dlvr', 'models/CountsSteps/dlvr']
    kinds: [exit code, scores, files, weights]
    changelog: The trial step of `dlvr train`
  - cases:
      - options/demo/*_2_discriminative_space.yml
      - options/train/small/train_DBN_*
      - options/train/small/train_EDVR_*
      - options/train/small/train_OVD_*
      - options/train/small/train_STFAN_*
      - options/train/small/train_TecoGAN_*
    kinds: [weights]
    changelog: They now have a faster `ema_decay`
  - cases: ['options/test/EDVR/test_EDVR_M_deblur_DVD*']
    kinds: [files]
    changelog: name their set `DVD` instead of `REDS4`
  - cases: ['models/FeedsChannelsLast/script']
    kinds: [exit code, files]
    changelog: gets `train.channels_last` again
  - cases: ['restore/FixedNet/*']
    kinds: [exit code, files]
    changelog: supports networks of a fixed input size again
  - cases: ['options/*_mixed_losses.yml']
    kinds: [scores, weights]
    changelog: a pixel weight of 50 instead of 10
  - cases: ['models/TestsInTrainingMode/*']
    kinds: [scores, weights]
    changelog: changed the running statistics
