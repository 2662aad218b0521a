# The intended differences from the last release. After a release, set its version and empty the list.
# cases: a list of patterns for the names that compare.py prints
# kinds: any of new failure, exit code, weights, scores, images, files and removed
# changelog: words from the entry in docs/changelog.md, which a test looks up
release: 0.10.0
differences:
  - cases:
      - options/train/*_Adversarial.yml
      - options/train/BasicVSR/*_DiscriminativeSpace.yml
      - options/train/EDSR/*_DiscriminativeSpace.yml
      - options/train/EDVR/*_DiscriminativeSpace.yml
      - options/train/OVD/*_DiscriminativeSpace.yml
      - options/train/STFAN/*_DiscriminativeSpace.yml
      - options/train/TecoGAN/*_DiscriminativeSpace.yml
      - options/train/small/train_DBN_*_DiscriminativeSpace.yml
      - options/train/small/train_EDSR_*_DiscriminativeSpace.yml
      - options/train/small/train_EDVR_*_DiscriminativeSpace.yml
      - options/train/small/train_EnhanceNet_*_DiscriminativeSpace.yml
      - options/train/small/train_OVD_*_DiscriminativeSpace.yml
      - options/train/small/train_RRN_*_DiscriminativeSpace.yml
      - options/train/small/train_STFAN_*_DiscriminativeSpace.yml
      - options/train/small/train_TecoGAN_*_DiscriminativeSpace.yml
    kinds: [scores, weights]
    changelog: separate batch statistics
  - cases: [options/published/train_OVD_S_paper.yml]
    kinds: [images, scores, weights]
    changelog: separate batch statistics
  - cases: [users/own_loop, users/own_loop/loss, users/fork_script/loss]
    kinds: [exit code, files, scores]
    changelog: the signature and the result
  - cases: [users/stateful/loss]
    kinds: [images, scores, weights]
    changelog: an extra time
  - cases: [users/compiled, users/compiled/loss]
    kinds: [scores]
    changelog: an extra time
