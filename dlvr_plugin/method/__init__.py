"""The method, in plain PyTorch. No module here imports BasicSR.

Read it in this order:

1. ``plain_loss``: the whole loss, from T's features to the antialiasing terms.
2. ``paper``: the loss network T, the equations and the training step.
3. ``recipes``: the departures from the paper, each described by one ``Recipe`` object.
4. ``learned_perceptual_loss``: the wrapper that also trains T. ``_runtime`` fits it into any training loop.

``dlvr_plugin.archs`` and ``dlvr_plugin.losses`` export the public classes and register them with BasicSR.
"""
