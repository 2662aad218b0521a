"""Sweeps and ablation studies: train many configurations from one file, evaluate them, and compare the results.

Each configuration is called a case and is trained once per seed. The ``before`` section of a sweep file defines
prerequisite runs, such as pretraining, that the cases depend on.
"""
