# The generators and the runs of mixing.py.
generators:  # the option file in options/published, its starting weights, and the runs of each table
  basicvsr:
    file: train_BasicVSR_mixed_losses.yml
    start: basicvsr-reds
    validation: [bare, recommended]
    test: [bare, recommended]
  edvr:
    file: train_EDVR_S_mixed_losses.yml
    start: edvr-s-pixel
    validation: [bare, recommended]
    test: [bare, recommended]
  ovd:
    file: train_OVD_S_mixed_losses.yml
    start: ovd-s-pixel
    validation: [recommended, deblurring_t]
    test: [recommended, deblurring_t]

# train replaces keys of the file's train section, with one value or one per generator. t is the run or the flag that
# provides T.
runs:
  recommended: {seeds: [0, 1, 2]}
