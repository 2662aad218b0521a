"""The methods, in plain PyTorch. No module here imports BasicSR.

The paper's method:

- ``reference``: the whole method in one file, without options. The plugin does not import it.
- ``paper``: the same method as the plugin runs it: the loss network T, the equations and the training step.

Our variant, ``LearnedPerceptualLoss``, builds on ``paper``. The paper's method does not import it:

- ``recipes``: the learned loss, with its networks and its departures from the paper.

Both use:

- ``frames``: operations on frames, such as masks, the random shift and the antialiasing terms.
- ``trainer_support``: support for any training loop, including a T that learns inside the call.

``dlvr_plugin.archs`` and ``dlvr_plugin.losses`` export the public classes, and ``basicsr_integration`` registers them.
"""
