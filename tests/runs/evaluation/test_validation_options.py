"""Tests that invalid validation options are rejected before the run, without network access."""

import re

import pytest

from dlvr_plugin.options.yaml_reader import dotted
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.runs.evaluation.validated_models import make_options


@pytest.mark.parametrize(
    ('metric', 'message'),
    [
        ({'type': 'calculate_mse'}, "val.metrics.x.type: .*'calculate_mse'"),
        ({'type': 'calculate_tof', 'nrom': 'euclidean'}, 'val.metrics.x.nrom: unknown option.*Did you mean norm'),
    ],
)
def test_invalid_metric_options_fail_at_startup(tmp_path, metric, message):
    opt = make_options(tmp_path, metrics={'x': metric}, val_freq=5, save_img=False)
    _, problems = find_problems(opt, is_train=True)
    (problem,) = (problem for problem in problems if problem.key[0] == 'val')
    assert re.search(message, f'{dotted(problem.key)}: {problem.message}')
