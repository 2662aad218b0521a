"""Notes, allowed findings and overrides of whole sections do not stop a run, and a rejected start renames nothing."""

import json
import os

import pytest
import yaml
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.yaml_reader import read_text
from dlvr_plugin.runs.checks.option_values import find_problems, find_warnings
from tests.basicsr_integration.stock_runs import image_options
from tests.options.examples import IMAGES, read


@pytest.fixture
def opt(tmp_path):
    options = image_options(tmp_path)
    options['train']['pixel_opt'] = {'type': 'HuberLoss'}
    return options


def contents(root, *folders):
    return {path: path.is_file() and path.read_bytes() for each in folders for path in (root / each).rglob('*')}


@pytest.mark.parametrize('name', ['notes', 'author', 'date', 'meta', 'paper', 'experiment', 'project', 'warnings', 7])
@pytest.mark.parametrize('value', ['ablation 3', {'name': 'a', 'why': ['b']}])
def test_key_that_resembles_no_option_is_only_a_warning(name, value):
    (document := read({})).value[name] = value
    checked, problems = find_problems(document.value, is_train=True)
    assert (problems, name in checked, len(find_warnings(document, is_train=True))) == ([], False, 1)


@pytest.mark.parametrize(
    'changes',
    [
        *({name: 1} for name in ('sacle', 'Scale', 'seed', 'ema_decay', 'pixel_opts', 'gt_size', 'auto_resume')),
        {'evaluation': {'val_freq': 5}},
        {'extra': [{'type': 'HuberLoss'}]},
    ],
    ids=str,
)
def test_misspelled_or_misplaced_top_level_key_is_an_error(changes):
    assert [each.check for each in find_problems(read(changes).value, is_train=True)[1]] == ['unknown_options']


def test_key_that_only_holds_an_anchor_gets_no_warning():
    document = read_text(f'crop: &crop 128{IMAGES.replace("gt_size: 128", "gt_size: *crop")}', 'x.yml')
    assert find_warnings(document, is_train=True) == []


def test_run_with_notes_trains_with_a_warning(entry_point, opt, host_log):
    assert entry_point(opt | {'notes': 'ablation 3'}) == 0
    assert sum(line.endswith('notes: is not an option, and is ignored.') for line in host_log) == 1


def test_custom_model_gets_its_notes_unchanged(entry_point, opt, monkeypatch):
    seen = []
    model = type('Noting', (SRModel,), {'setup_schedulers': lambda self: seen.append(self.opt['notes'])})
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'Noting', model)
    assert entry_point(opt | {'model_type': 'Noting', 'notes': 3}) == 0
    assert seen == [3]


@pytest.mark.parametrize('is_nested', [False, True])
def test_allow_accepts_the_settings_of_a_t_that_is_switched_off(entry_point, opt, tmp_path, host_log, is_nested):
    learning = {'lr': 1e-3, 'bn_statistics': 'per_sequence', 'init_t_iters': 5000, 'synchronize': False}
    loss = {'type': 'DiscriminativeSpaceLoss', 'train_t': False, **learning}
    opt['train']['perceptual_opt'] = {'type': 'CombinedLoss', 'losses': [loss]} if is_nested else loss
    assert entry_point(opt) == 1
    assert all(part in host_log[-1] for part in (*(f'.{name}:' for name in learning), 'allow: [ignored_options]'))
    assert not [*tmp_path.glob('experiments/tiny*')]
    opt['train']['scheduler']['milestones'] = [0]  # not a trial
    assert entry_point(opt, '--force_yml', 'allow=[ignored_options]') == 0


@pytest.mark.parametrize(
    'override',
    [
        'datasets:val:dataroot_gt=missing',
        'path:pretrain_network_g=missing.pth',
        'train:perceptual_opt={type: DiscriminativeSpaceLoss, flips: true, random_shift: 0}',
        'network_g:upscale=2',  # fails in the first step
    ],
)
def test_rejected_start_leaves_the_earlier_run_in_place(entry_point, opt, tmp_path, override):
    opt['logger']['use_tb_logger'], opt['val'] = True, None
    for name in ('experiments/tiny/models/net_g_1.pth', 'experiments/tiny/run.yml', 'tb_logger/tiny/events.out.1'):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text('earlier')
    before = contents(tmp_path, 'experiments', 'tb_logger')
    assert entry_point(opt, '--force_yml', override) == 1
    assert contents(tmp_path, 'experiments', 'tb_logger') == before


def test_only_a_test_that_starts_archives_the_earlier_results(entry_point, opt, tmp_path):
    test = {key: value for key, value in opt.items() if key not in ('train', 'logger')}
    test |= {'datasets': {'test': opt['datasets']['val']}, 'imports': ['json']}
    (tmp_path / 'results/tiny/visualization').mkdir(parents=True)
    (tmp_path / 'results/tiny/visualization/a.png').touch()
    assert (entry_point(test), os.listdir(tmp_path / 'results')) == (1, ['tiny'])
    assert (tmp_path / 'results/tiny/visualization/a.png').exists()
    assert entry_point(test | {'allow': ['random_weights']}) == 0
    assert len([*tmp_path.glob('results/tiny_archived_*/visualization/a.png')]) == 1


@pytest.mark.parametrize('failure', ['own file', 'second step'])
def test_failed_run_that_has_its_own_output_keeps_its_folder(pipeline, opt, tmp_path, monkeypatch, failure):
    def step(model, current_iter):
        if failure == 'own file':
            (tmp_path / 'experiments/tiny/batch.pt').touch()
        if failure == 'own file' or current_iter == 2:
            raise InvalidValueError('stop')

    (tmp_path / 'experiments/tiny').mkdir(parents=True)
    monkeypatch.setattr(SRModel, 'optimize_parameters', step)
    opt['train'].update(total_iter=2, pixel_opt={'type': 'L1Loss'})
    opt['logger'].update(print_freq=9, save_checkpoint_freq=9)
    with pytest.raises(InvalidValueError, match='stop'):
        pipeline(opt | {'val': None})
    assert len([*tmp_path.glob('experiments/tiny_archived_*')]) == len([*tmp_path.glob('experiments/tiny/*.log')]) == 1


def test_failed_start_keeps_the_log_of_another_job_of_its_name(pipeline, opt, tmp_path, monkeypatch):
    def start_other_job_and_fail(model, current_iter):
        folder.rename(folder.with_name('tiny_archived_1'))
        folder.mkdir()
        (folder / 'train_tiny_1.log').write_text('other')
        raise InvalidValueError('stop')

    folder = tmp_path / 'experiments/tiny'
    monkeypatch.setattr(SRModel, 'optimize_parameters', start_other_job_and_fail)
    opt['train'].update(total_iter=2, pixel_opt={'type': 'L1Loss'})
    with pytest.raises(InvalidValueError, match='stop'):
        pipeline(opt | {'val': None})
    assert (folder / 'train_tiny_1.log').read_text() == 'other'


def test_script_that_runs_as_main_restores_the_earlier_run(python, opt, tmp_path):
    (tmp_path / 'experiments/tiny/models').mkdir(parents=True)
    opt['path']['pretrain_network_g'] = 'missing.pth'
    (tmp_path / 'run.yml').write_text(yaml.safe_dump(opt))
    assert 'Traceback' not in python('-m', 'basicsr.train', '-opt', 'run.yml', code=1)
    assert [each.name for each in contents(tmp_path, 'experiments')] == ['tiny', 'models']


@pytest.mark.parametrize('loss', ['L1Loss', 'HuberLoss'])
def test_override_replaces_or_adds_a_section(entry_point, opt, host_log, loss):
    opt['train']['pixel_opt'] = {'type': loss}
    train = yaml.safe_dump(opt['datasets']['train'] | {'gt_size': 999}, default_flow_style=True, width=999).strip()
    second = json.dumps(opt['datasets']['val'] | {'name': 'second'})
    overrides = f'datasets:train={train}', 'datasets:train:gt_size=32', f'datasets:val_2={second}'
    assert entry_point(opt, '--force_yml', *overrides, 'path={strict_load_g: true}') == 0
    assert any(line.startswith('Validation second') for line in host_log)


@pytest.mark.parametrize('loss', ['L1Loss', 'HuberLoss'])
@pytest.mark.parametrize('overrides', [['datasets:val=~'], ['val=~', 'datasets.val=null', 'datasets:val_9=~']], ids=str)
def test_override_removes_a_dataset(entry_point, opt, host_log, loss, overrides):
    opt['train']['pixel_opt'], opt['datasets']['val']['dataroot_gt'] = {'type': loss}, 'missing'
    assert entry_point(opt, '--force_yml', *overrides) == 0
    assert not any(line.startswith(('Validation', 'Continuing', 'The options are not')) for line in host_log)


def test_override_inside_an_empty_section_names_that_section(entry_point, opt, capsys, host_log):
    opt['train']['perceptual_opt'] = None
    assert entry_point(opt, '--force_yml', 'train:perceptual_opt:train_t=true') == 1
    message = '\n'.join([capsys.readouterr().err, *host_log])
    assert 'perceptual_opt' in message
    assert 'TypeError' not in message
