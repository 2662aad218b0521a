"""The method, in plain PyTorch. No module here imports BasicSR.

Read it in this order:

1. ``reference``: the paper's whole method in one file, without options. The plugin does not import it.
2. ``paper``: the same method as the plugin runs it: the loss network T, the equations and the training step.
3. ``plain_loss``: the learned loss, from T's features to the antialiasing terms.
4. ``recipes``: that loss's departures from the paper, each described by one ``Recipe`` object.
5. ``learned_perceptual_loss``: the wrapper that also trains T. ``_runtime`` fits it into any training loop.

``dlvr_plugin.archs`` and ``dlvr_plugin.losses`` export the public classes, and ``basicsr_integration`` registers them.
"""
