"""``LearnedPerceptualLoss``, our variant of the paper's method. Read the modules in this order.

1. ``plain_loss``: the mathematics, from T's features to the extra terms.
2. ``recipe``: the object that describes a departure from the paper. ``builtin`` lists the recipes.
3. ``learned_perceptual_loss``: the wrapper that also trains T.
"""
