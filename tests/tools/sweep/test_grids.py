"""The folder names, seeds and size of a sweep's cases."""

import pytest

from dlvr_plugin.options.yaml_reader import OptionsError
from dlvr_plugin.tools.sweep.recorded_runs import join_recorded
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.tools.sweep.inputs import plan, write_file


def test_long_generated_names_get_distinct_folders(tmp_path):
    sweep = plan(tmp_path, axes={'path.weights': ['debug/' * 30 + name for name in 'ab'], 'weight': [1, -1]})
    assert len({run.name for _, run in sweep.runs() if 'debug' not in run.name}) == 4


def test_cases_keep_their_folders_if_others_are_added_or_removed(tmp_path):
    slugs = {'Ours+': 'Ours'}
    for names in (['Ours+'], ['Ours', 'Ours*', 'Ours+'], ['Ours'], ['Ours*'], ['Ours+', 'Ours*', 'Ours']):
        write_sweep(sweep := join_recorded(plan(tmp_path, cases=dict.fromkeys(names))))
        assert all(slugs.setdefault(case.name, case.slug) == case.slug for case in sweep.cases)


@pytest.mark.parametrize(
    'keys',
    [
        {'axes': {'manual_seed': [7]}},
        {'axes': {'seed': {'seven': {'manual_seed': 7}}}},
        {'cases': {'a': {'options': {'manual_seed': 7}}}},
    ],
)
def test_ignored_manual_seed_stops_only_a_new_sweep(tmp_path, keys, host_log):
    with pytest.raises(OptionsError, match=r'manual_seed: 7 has no effect.*allow: \[ignored_options\]'):
        plan(tmp_path, **keys)
    (base := tmp_path / 'allowing.yml').write_text('name: base\nallow: [ignored_options]')
    write_sweep(plan(tmp_path, base=str(base), **keys))
    assert [run.seed for _, run in plan(tmp_path, **keys).runs()] == [0]
    assert any('manual_seed: 7 has no effect' in line for line in host_log)


def test_grid_size_is_limited_before_it_is_expanded(tmp_path):
    axes = {name: list(range(10)) for name in 'abcd'}
    read_sweep_file(write_file(tmp_path, axes=axes))
    for keys in ({'axes': axes, 'seeds': [0, 1]}, {'axes': {f'a{index}': [0, 1] for index in range(99)}}):
        with pytest.raises(OptionsError, match='limit is 10,000'):
            read_sweep_file(write_file(tmp_path, **keys))
