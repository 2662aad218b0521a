"""The checks of a training or test run. ``stages`` is the entry point, and lists them in order.

Two kinds of checks belong to the code that they protect. ``options`` declares the types and ranges of all options, and
``models.host_contract`` has the requirements of a model with a loss network, which also apply in a custom loop.
"""
