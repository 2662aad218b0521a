"""BasicSR's unmodified scripts produce the same weights, metrics and frames as ``dlvr train`` and ``dlvr test``."""

import re
import socket

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models.sr_model import SRModel
from basicsr.models.video_base_model import VideoBaseModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from tests.basicsr_integration.conftest import INSTALLED
from tests.basicsr_integration.script_runs import (
    frames_in,
    metrics_in,
    on_reds_lmdb,
    options_to_test,
    training_options,
)
from tests.basicsr_integration.stock_runs import weights_in
from tests.helpers import as_host_model, tiny_options, write_options
from tests.runs.training.runs import assert_equal


@pytest.fixture
def dlvr(tmp_path, monkeypatch, host_log):
    """Run ``dlvr train`` or ``dlvr test`` in the folder ``dlvr``, and return the log."""

    def run(opt, code=0):
        host_log.clear()
        with monkeypatch.context() as patch:
            patch.setenv('DLVR_ROOT', str(tmp_path / 'dlvr'))
            file = write_options(opt, tmp_path / 'dlvr.yml')
            assert main(['train' if 'train' in opt else 'test', '-opt', str(file)]) == code, host_log[-1]
        return '\n'.join(host_log)

    return run


@pytest.mark.parametrize('method', ['paper', 'loss'])
def test_both_methods_train_and_test_with_basicsr_scripts(clip_root, tmp_path, python, method):
    opt = training_options(clip_root, 'window')
    test = as_host_model({**options_to_test(opt, 'experiments/tiny/models/net_g_latest.pth'), 'train': {}})
    del test['train']
    test['path']['param_key_g'] = 'params_ema'
    if method == 'loss':
        as_host_model(opt)['train']['perceptual_opt'] = {'type': 'LearnedPerceptualLoss'}
        opt['datasets']['train']['gt_frames'] = 'middle'
    trained = python('-m', 'basicsr.train', '-opt', write_options(opt, tmp_path / 'train.yml'))
    tested = python('-m', 'basicsr.test', '-opt', write_options(test, tmp_path / 'test.yml'))
    assert re.search(r'iter: +4,.*' + ('l_percep' if method == 'loss' else 'l_g_content'), trained)
    assert metrics_in(tested) == metrics_in(trained) != []
    assert len(frames_in(tmp_path / 'results')) == 10


@pytest.mark.slow
@pytest.mark.parametrize('kind', ['window', 'recurrent', 'image'])
def test_basicsr_scripts_and_dlvr_commands_produce_same_results(clip_root, tmp_path, python, dlvr, kind):
    opt = training_options(clip_root, kind)
    opt['logger']['use_tb_logger'] = True
    if kind == 'window':
        on_reds_lmdb(opt, clip_root)
    test = options_to_test(opt, 'experiments/tiny/models/net_g_latest.pth')
    for name, each, folder in (('train', opt, 'experiments'), ('test', test, 'results')):
        script = ['-m', f'basicsr.{name}'] if kind == 'image' else [INSTALLED / f'{name}.py']
        found = metrics_in(python(*script, '-opt', write_options(each, tmp_path / f'{name}.yml')))
        assert len(found) == 3 * 3  # each metric over all clips, and per clip
        assert found == metrics_in(dlvr(each))
        assert len(frames_in(tmp_path / folder)) == 10
        assert frames_in(tmp_path / folder) == frames_in(tmp_path / 'dlvr' / folder)
    assert_equal(weights_in(tmp_path), weights_in(tmp_path / 'dlvr'))
    trained = tmp_path / 'experiments/tiny/models/net_g_latest.pth'
    assert main(['restore', str(clip_root / 'val/a'), '--model', str(trained), '-o', str(tmp_path / 'restored')]) == 0
    assert 'l_g_content' in next(tmp_path.glob('experiments/tiny/train_*.log')).read_text()
    assert list(tmp_path.glob('tb_logger/tiny/events*'))
    assert not any(
        (INSTALLED.parent / name).exists() for name in ('experiments/tiny', 'results/tested', 'tb_logger/tiny')
    )


@pytest.mark.slow
@pytest.mark.parametrize('method', ['paper', 'loss'])
def test_basicsr_scripts_import_nothing_from_tools_or_cli(clip_root, tmp_path, python, method):
    opt = training_options(clip_root, 'window')
    test = options_to_test(opt, 'experiments/tiny/models/net_g_latest.pth')
    if method == 'loss':
        as_host_model(opt)['train']['perceptual_opt'] = {'type': 'LearnedPerceptualLoss'}
        opt['datasets']['train']['gt_frames'] = 'middle'
    code = 'import runpy, sys; runpy.run_module(sys.argv.pop(1), None, "__main__", True); print("loaded", *sys.modules)'
    for script, options in (('basicsr.train', opt), ('basicsr.test', test)):
        output = python('-c', code, script, '-opt', write_options(options, tmp_path / 'run.yml'))
        packages = set(re.findall(r'dlvr_plugin\.(\w+)', re.search('^loaded .*', output, re.MULTILINE)[0]))
        assert 'runs' in packages
        assert packages.isdisjoint({'tools', 'cli', 'pipelines'})


@pytest.mark.slow
def test_distributed_training_works_with_legacy_launcher(clip_root, tmp_path, python):
    """The command matches BasicSR's scripts/dist_train.sh. Workers are spawned, so they also need the hook."""
    opt = training_options(clip_root, 'image')
    opt['datasets']['train']['num_worker_per_gpu'] = 1
    with socket.socket() as free:
        free.bind(('127.0.0.1', 0))
        port = free.getsockname()[1]
    launcher = ['-m', 'torch.distributed.launch', '--nproc_per_node=2', f'--master_port={port}']
    output = python(
        *launcher, INSTALLED / 'train.py', '-opt', write_options(opt, tmp_path / 'a.yml'), '--launcher', 'pytorch'
    )
    assert re.search(r'iter: +4,.*l_g_content', output)
    assert len(metrics_in(output)) == 9
    assert len(frames_in(tmp_path / 'experiments')) == 10


def test_resumed_training_matches_uninterrupted_training(clip_root, tmp_path, pipeline, dlvr):
    """With 15 samples and a batch of 8, BasicSR's own sampler would stop after half of the iterations."""
    opt = training_options(clip_root, 'image')
    del opt['val'], opt['datasets']['val']
    opt['datasets']['train']['batch_size_per_gpu'] = 8
    opt['logger'].update(save_checkpoint_freq=1, keep_last=2)
    for total_iter in (3, 8):
        opt['train']['total_iter'] = total_iter
        pipeline(opt, '--auto_resume')
    dlvr(opt)
    assert_equal(weights_in(tmp_path, 8), weights_in(tmp_path / 'dlvr', 8))
    assert sorted(path.name for path in tmp_path.glob('experiments/tiny/training_states/*')) == ['7.state', '8.state']


@pytest.fixture
def make_test_options(clip_root, tmp_path):
    def make(kind):
        opt = training_options(clip_root, kind)
        torch.save({'params': build_network(opt['network_g']).state_dict()}, tmp_path / 'net.pth')
        return as_host_model(options_to_test(opt, str(tmp_path / 'net.pth')) | {'train': {}})

    return lambda kind: {key: value for key, value in make(kind).items() if key != 'train'}


def test_frames_are_saved_without_ground_truth_or_metrics(make_test_options, tmp_path, pipeline, dlvr):
    opt = make_test_options('recurrent')
    opt['datasets']['test']['dataroot_lq'] = opt['datasets']['test'].pop('dataroot_gt')
    opt['val'] = {'save_img': True}
    pipeline(opt)
    dlvr(opt)
    assert len(frames_in(tmp_path / 'results')) == 10
    assert frames_in(tmp_path / 'results') == frames_in(tmp_path / 'dlvr/results')


@pytest.mark.parametrize(('key', 'value'), [('accum_iter', 2), ('divergence', {'policy': 'rollback'})])
def test_basicsr_script_rejects_unsupported_options_early(clip_root, tmp_path, pipeline, key, value):
    opt = tiny_options(clip_root)
    opt['train'][key] = value
    with pytest.raises(InvalidValueError, match=rf'train\.{key}.*dlvr train'):
        pipeline(opt)
    assert not (tmp_path / 'experiments').exists()


class Inverting(SRModel):
    """Like HAT's model, it computes its result inside its validation loop, not in ``test``."""

    def nondist_validation(self, dataloader, current_iter, tb_logger, save_img):
        for batch in dataloader:
            self.feed_data(batch)
            self.output = 1 - self.net_g(self.lq).detach()
            self.get_current_visuals()


class InvertingInTest(SRModel):
    def test(self):
        self.output = 1 - self.net_g(self.lq).detach()


class Silent(SRModel):
    def nondist_validation(self, dataloader, current_iter, tb_logger, save_img):
        pass


class OwnVideoLoop(VideoBaseModel):
    def dist_validation(self, dataloader, current_iter, tb_logger, save_img):
        pass


@pytest.fixture
def custom_models(monkeypatch):
    for model in (Inverting, InvertingInTest, Silent, OwnVideoLoop):
        monkeypatch.setitem(MODEL_REGISTRY._obj_map, model.__name__, model)


def test_custom_validation_loop_reports_clip_metrics_and_saves_frames(
    make_test_options, custom_models, tmp_path, pipeline, dlvr
):
    opt, results = make_test_options('image'), tmp_path / 'dlvr/results/tested'
    expected = metrics_in(dlvr({**opt, 'model_type': 'InvertingInTest'})), frames_in(results)
    assert (len(expected[0]), len(expected[1])) == (9, 10)
    assert (metrics_in(dlvr({**opt, 'model_type': 'Inverting'})), frames_in(results)) == expected
    pipeline({**opt, 'model_type': 'Inverting'})
    assert frames_in(tmp_path / 'results/tested') == expected[1]


@pytest.mark.parametrize(('model', 'kind'), [('Silent', 'image'), ('OwnVideoLoop', 'window')])
def test_unsupported_validation_loop_is_rejected(clip_root, custom_models, tmp_path, pipeline, dlvr, model, kind):
    opt = {**training_options(clip_root, kind), 'host_model': model}
    assert re.search(f'{model} .*validation loop', dlvr(opt, code=1))
    with pytest.raises(InvalidValueError, match=f'{model} .*validation loop'):
        pipeline(opt)
    # Only a call shows that a loop returns no frames, and a run never calls it for a trial.
    assert any(tmp_path.rglob('*.pth')) == (model == 'Silent')


@pytest.mark.parametrize('is_train', [True, False])
def test_custom_output_roots_are_respected(clip_root, make_test_options, tmp_path, pipeline, dlvr, is_train):
    opt = tiny_options(clip_root) if is_train else make_test_options('image')
    for name, run in (('script', pipeline), ('command', dlvr)):
        opt['path'].update(experiments_root=str(tmp_path / name), results_root=str(tmp_path / name))
        run(opt)
        assert list((tmp_path / name / opt['name']).rglob('*.pth' if is_train else '*.png'))
    assert not (tmp_path / 'experiments').exists()
    assert not (tmp_path / 'results').exists()


def test_torchrun_without_launcher_flag_raises_helpful_error(clip_root, monkeypatch, pipeline, dlvr):
    monkeypatch.setenv('WORLD_SIZE', '2')
    monkeypatch.setenv('LOCAL_RANK', '1')
    assert '--launcher pytorch' in dlvr(tiny_options(clip_root), code=1)
    with pytest.raises(InvalidValueError, match='--launcher pytorch'):
        pipeline(tiny_options(clip_root))


def test_train_command_accepts_hyphenated_local_rank_flag(clip_root, tmp_path, monkeypatch):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    assert (
        main(['train', '-opt', str(write_options(tiny_options(clip_root), tmp_path / 'a.yml')), '--local-rank=0']) == 0
    )


def test_init_t_iters_cannot_exceed_total_iter_of_a_full_run(clip_root, pipeline):
    with pytest.raises(InvalidValueError, match=r'init_t_iters.*1500.*total_iter.*1200'):
        pipeline(tiny_options(clip_root, init_t_iters=1500, total_iter=1200))
