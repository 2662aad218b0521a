"""The start check only observes a user's network, dataset, model and script."""

import inspect
import sys

import pytest
import torch
from basicsr.archs.edvr_arch import EDVR
from basicsr.data import build_dataloader, build_dataset
from basicsr.data.reds_dataset import REDSDataset
from basicsr.data.video_test_dataset import VideoTestDataset
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from basicsr.utils import options
from basicsr.utils.registry import METRIC_REGISTRY

from dlvr_plugin.basicsr_integration.scripts import script_run
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.checks import stages
from tests.command_line import dlvr
from tests.helpers import write_options
from tests.runs.checks.workspace import NO_VAL, SCRATCH, included_file

pytestmark = pytest.mark.extended
BRIGHT = {'path.pretrain_network_g': 'datasets/bright.pth'}  # causes a warning with stock code


@pytest.fixture
def edit(monkeypatch):
    """Replace a method as a fork would, and return the list of its calls."""

    def replace(owner, name):
        original, calls = getattr(owner, name), []

        def edited(self, *args):
            calls.append(args)
            return original(self, *args)

        monkeypatch.setattr(owner, name, edited)
        return calls

    return replace


@pytest.mark.parametrize(
    ('owner', 'name', 'expected'),
    [(EDVR, 'forward', 2 + 7), (VideoTestDataset, '__getitem__', 7), (SRModel, 'test', 7)],
)
def test_edited_class_is_called_only_for_steps_and_validation_frames(pipeline, real_data, edit, owner, name, expected):
    calls = edit(owner, name)
    pipeline(included_file('stock', real_data))
    assert len(calls) == expected


@pytest.mark.parametrize('kind', ['test', 'mixed'])
def test_custom_metric_is_computed_once_per_frame(entry_point, real_data, monkeypatch, kind):
    calls = []
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'count', lambda img, img2: calls.append(img) or len(calls))
    changes = {'val.metrics': {'count': {'type': 'count'}}, 'val.skip_frames': 0}
    assert entry_point(included_file(kind, real_data, changes)) == 0
    assert len(calls) == 7


def test_edited_training_set_is_read_only_for_the_steps(pipeline, real_data, monkeypatch, edit):
    calls = edit(REDSDataset, '__getitem__')
    for _ in ('with the check', 'without it'):
        pipeline(included_file('stock', real_data, NO_VAL | {'manual_seed': 0}))
        monkeypatch.setattr(script_run, 'check_start', lambda *_, **__: None)
    assert calls[: len(calls) // 2] == calls[len(calls) // 2 :]


@pytest.mark.parametrize(
    ('owner', 'name', 'changes'),
    [
        (EDVR, 'forward', SCRATCH),
        (EDVR, 'forward', BRIGHT),
        (EDVR, 'forward', {'network_g.center_frame_idx': 4}),
        (VideoTestDataset, '__getitem__', {'network_g.center_frame_idx': 4}),
        (SRModel, 'get_current_visuals', BRIGHT),
    ],
)
def test_edited_class_gets_no_warning(pipeline, real_data, problems, edit, owner, name, changes):
    edit(owner, name)
    pipeline(included_file('stock test', real_data, changes))
    assert problems == []


def test_failed_step_of_an_edited_network_is_explained_without_another_call(pipeline, real_data, edit):
    calls = edit(EDVR, 'forward')
    with pytest.raises(InvalidValueError, match='num_in_ch'):
        pipeline(included_file('stock', real_data, SCRATCH | NO_VAL | {'network_g.num_in_ch': 1}))
    assert len(calls) == 1


@pytest.mark.parametrize(('argument', 'words'), [({'shown': 3}, '1 frame(s) after'), ({'gain': 2}, 'than bicubic')])
def test_option_check_still_runs_a_custom_network(real_data, tmp_path, capsys, argument, words):
    changes = {'imports': ['datasets/start_check_classes.py'], 'path.pretrain_network_g': 'datasets/undeclared.pth'}
    changes |= {'network_g': {'type': 'UndeclaredWindowNet', **argument}, 'model_type': 'VideoBaseModel'}
    assert dlvr(f'options check {write_options(included_file("test", real_data, changes), tmp_path / "a.yml")}') == 0
    assert words in capsys.readouterr().out


def own_script(root):
    opt, _ = options.parse_options(root, is_train=True)
    loaders = [build_dataloader(build_dataset(each), each, num_gpu=0) for each in opt['datasets'].values()]
    model = build_model(opt)
    for number, loader in enumerate(loaders, 1):
        model.feed_data(next(iter(loader)))
        model.optimize_parameters(number)
    return model


def test_own_script_with_two_training_sets_gets_no_warning(real_data, tmp_path, monkeypatch, problems):
    opt = included_file('mixed', real_data, BRIGHT | NO_VAL | {'network_g.center_frame_idx': 4})
    opt['datasets'] = {f'train_{n}': included_file('mixed', real_data)['datasets']['train'] for n in (1, 2)}
    monkeypatch.setattr(sys, 'argv', ['own.py', '-opt', str(write_options(opt, tmp_path / 'run.yml'))])
    try:
        model = own_script(str(tmp_path))
    finally:
        script_run.RUN_RESOURCES.close()
    assert (model.start_warnings, torch.is_tensor(model.output)) == ([], True)
    assert list(inspect.signature(model.optimize_parameters).parameters) == ['current_iter']


@pytest.mark.parametrize('part', ['describe_partial_loads', 'report_broadcasts', 'find_misfit', 'find_option_mismatch'])
def test_run_continues_if_a_part_of_the_check_fails(pipeline, real_data, monkeypatch, host_log, part):
    monkeypatch.setattr(stages, part, lambda *_, **__: {}['unexpected'])
    pipeline(included_file('stock', real_data, {'train.total_iter': 0}))
    assert any('The start check skips' in line for line in host_log)


@pytest.mark.parametrize('dataset', [{}, {'type': 'ClipDataset', 'num_frame': 5, 'gt_frames': 'middle'}])
def test_training_set_is_compared_without_building_it_again(entry_point, real_data, monkeypatch, problems, dataset):
    opt = included_file('mixed', real_data, BRIGHT | NO_VAL | {'train.total_iter': 1})
    if dataset:
        kept = ('name', 'dataroot_gt', 'dataroot_lq', 'io_backend', 'gt_size', 'batch_size_per_gpu')
        opt['datasets']['train'] = {key: opt['datasets']['train'][key] for key in kept} | dataset
        opt['datasets']['train']['num_worker_per_gpu'] = 0
    monkeypatch.setattr('dlvr_plugin.runs.checks.start_crops.build_dataset', None)
    assert entry_point(opt) == 0
    assert any('On datasets.train' in each and 'worse than bicubic' in each for each in problems)
