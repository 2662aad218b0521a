"""A training or test run, from its checks to its validation. BasicSR's scripts and ``dlvr`` share these parts.

- ``checks``: the checks of a run, which cause the warnings at its start. ``stages.py`` lists them in order.
- ``training``: the safeguards of a training run, mixed precision and resuming.
- ``evaluation`` and ``inference``: the validation and test loop.
- ``pipelines``: the loops of ``dlvr train`` and ``dlvr test``. BasicSR's scripts have their own.
"""
