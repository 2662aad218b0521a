"""The method of the paper, in plain PyTorch. No module here imports BasicSR.

Read the modules in this order:

1. ``loss_network``: the loss network T, whose features are the discriminative space.
2. ``sequence_loss``: the loss that trains T (equation 1).
3. ``feature_matching``: the content and relation losses that train the generator (equations 2 to 6).
4. ``joint_step``: one pass of T that provides the gradients of both networks.
5. ``learned_perceptual_loss``: the step as one ``nn.Module``.
6. ``texture_network`` and ``texture_terms``: that module's default recipe, which departs from the paper.

The remaining modules fit that module into any training loop: ``inputs`` and ``input_monitor`` handle its arguments,
``self_training_t`` and ``hidden_state`` its state, and ``recomputation`` handles activation checkpointing.

``dlvr_plugin.archs`` and ``dlvr_plugin.losses`` export these classes and register them with BasicSR.
"""
