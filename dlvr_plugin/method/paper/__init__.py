"""The method as the paper describes it. Read the modules in this order.

1. ``loss_network``: the loss network T, whose features are the discriminative space (Table 1).
2. ``sequence_loss``: the loss that trains T (equation 1).
3. ``feature_matching``: the content and relation losses that train the generator (equations 2, 4 and 6), with the
   distance in ``huber`` (equations 3 and 5).
4. ``joint_step``: one pass of T that provides the gradients of both networks.

``layers`` has the fast paths of T, and ``bundled_t`` the location of a pretrained T.
"""
