# The intended differences from the last release. After a release, set its version and empty the list.
# cases: a list of patterns for the names that compare.py prints
# kinds: any of new failure, exit code, weights, scores, images, files and removed
# changelog: words from the entry in docs/changelog.md, which a test looks up
release: 0.11.0
differences:
  - cases: [options/demo/2_discriminative_space.yml, options/demo/realistic.yml]
    kinds: [scores, weights]
    changelog: color_init_scale
  - cases: [options/demo/train_paper.yml]
    kinds: [scores, weights]
    changelog: new settings for this T
  - cases: [options/*_mixed_losses.yml]
    kinds: [files, scores, weights]
    changelog: the new settings
  - cases: [options/train/OVD/train_OVD_deblur_DVD_DiscriminativeSpace.yml]
    kinds: [scores, weights]
    changelog: keeps its batch norm statistics
  - cases: [models/OwnStep/*]  # it never calls its loss
    kinds: [new failure]
    changelog: A mistake that is certain now stops a run
  - cases: [options/demo/*, options/published/*, options/test/*, options/train/*]
    kinds: [removed]
    changelog: unmaintained and undocumented option files
