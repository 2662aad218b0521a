import json

import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.sweep.sweep_folder import read_sweep, write_sweep
from tests.tools.sweep.inputs import small_sweep


def test_sweep_folder_round_trip(tmp_path):
    sweep = small_sweep(tmp_path)
    write_sweep(sweep)
    assert read_sweep(tmp_path / 'sweeps' / 's') == sweep


def test_measured_iterations_are_sorted_numerically(tmp_path):
    sweep = small_sweep(tmp_path)
    run = sweep.cases[1].runs[7]
    for iteration in (1000, 200):
        path = sweep.metrics_file(run, iteration)
        path.parent.mkdir(parents=True)
        path.write_text('{}')
    (path.parent.parent / '300').mkdir()
    assert sweep.measured_iterations(run) == [200, 1000]
    assert sweep.metrics_file(run) == tmp_path / 'sweeps/s/measured/s_Ours_seed7/metrics.json'


@pytest.mark.parametrize(
    ('change', 'message'),
    [
        (lambda content: content.update(format=99), 'sweep.json .*unsupported format'),
        (lambda content: content.pop('cases'), "corrupt.*'cases'"),
        (lambda content: content['runs'].pop('s_Ours_seed0'), "corrupt.*'s_Ours_seed0'"),
        (lambda content: content['runs']['s_Ours_seed0'].update(experiment='../../x'), r"'\.\./\.\./x' .*folder name"),
        (lambda content: content.update(name='another'), 'Rename'),
        (lambda content: content.update(seeds=['a']), "corrupt.*'a'"),
    ],
)
def test_invalid_sweep_json_is_rejected(tmp_path, change, message):
    sweep = small_sweep(tmp_path)
    write_sweep(sweep)
    path = sweep.folder / 'sweep.json'
    content = json.loads(path.read_text())
    change(content)
    path.write_text(json.dumps(content))
    with pytest.raises(DataError, match=message):
        read_sweep(sweep.folder)


def test_folder_without_sweep_json_is_rejected(tmp_path):
    with pytest.raises(DataError, match='sweep.json does not exist'):
        read_sweep(tmp_path)
