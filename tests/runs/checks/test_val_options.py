"""The option check reports a metric option that another one switches off."""

from dlvr_plugin.runs.checks.option_values import find_problems, is_training
from tests.helpers import REPOSITORY, read_options


def test_switched_off_option_is_a_problem_unless_it_is_allowed():
    opt = read_options(REPOSITORY / 'options/test/EDVR/test_EDVR_M_x4_SR_REDS4.yml')
    opt['val'] |= {'chunk_frames': None, 'chunk_overlap': 3}
    opt['val']['metrics']['tof'] |= {'crop': 'tecogan', 'crop_border': 4}
    (problem,) = find_problems(opt, is_train=is_training(opt))[1]
    assert problem.key == ('val', 'metrics', 'tof', 'crop_border')
    assert find_problems(opt | {'allow': ['ignored_options']}, is_train=False)[1] == []
