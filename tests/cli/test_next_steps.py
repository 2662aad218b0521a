"""Runs the commands that ``dlvr data prepare`` and ``dlvr options new`` suggest."""

from pathlib import Path

import pytest

from dlvr_plugin.cli.main import main
from tests.cli.datasets import prepare
from tests.conftest import make_clip, make_clips
from tests.helpers import read_options, split_command


@pytest.fixture(autouse=True)
def _clips(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    make_clips(tmp_path, number=2)


def words_of(command):
    return split_command(command)[1:]


def suggested(log):
    return [words_of(line.removeprefix('Next: ')) for line in log if line.startswith('Next: ')]


@pytest.mark.parametrize(
    ('flags', 'lq', 'scale'),
    [
        ('', None, 4),
        ('--degradation BD --scale 2', 'my gt_BDx2.lmdb', 2),
        ('--degradation motion_blur', 'my gt_motion_blur.lmdb', 1),
        ('--degradation realistic --copies 2', 'my gt_realisticx4_0.lmdb', 4),
        ('--lq-source X4 --lq-target low.lmdb', 'low.lmdb', 4),
    ],
)
def test_command_after_prepare_uses_the_prepared_frames(host_log, capsys, flags, lq, scale):
    Path('my_options').mkdir()
    Path('my_options/1_pretrain.yml').touch()
    assert prepare('GT', 'my gt.lmdb', *flags.split()) == 0
    (words,) = suggested(host_log)
    assert main(words) == 0
    options = read_options(Path(words[2], '1_pretrain.yml'))
    assert (options['datasets']['train']['dataroot_lq'], options['scale']) == (lq, scale)
    assert 'Fix the problem' not in capsys.readouterr().out


@pytest.mark.parametrize('flags', ['--downscale 4', '--degradation BI --scale 8', '--degradation BI --lq-target lq'])
def test_prepare_suggests_no_command_that_would_fail(host_log, flags):
    assert prepare('GT', 'gt.lmdb', *flags.split()) == 0
    assert not suggested(host_log)
    assert 'cannot generate option files' in host_log[-1]


def test_options_new_excludes_a_short_scene_with_a_warning(host_log, capsys):
    make_clip(Path('GT/flash'), 3, (64, 80))
    assert main(['options', 'new', 'new', '--gt', 'GT']) == 0
    assert 'flash' in host_log[-1]
    assert 'Fix the problem' not in capsys.readouterr().out


def test_options_new_reports_data_that_its_commands_would_reject(host_log, capsys):
    make_clip(Path('short/0'), 3, (64, 80))
    assert main(['options', 'new', 'new', '--gt', 'short', '--val-clips', '0']) == 0
    assert 'has 3 frames' in host_log[-1]
    assert 'Fix the problem' in capsys.readouterr().out


@pytest.mark.slow
def test_all_suggested_commands_run_in_order(host_log, capsys):
    assert prepare('GT', 'gt.lmdb', '--degradation', 'BI', '--scale', 2) == 0
    (words,) = suggested(host_log)
    assert main([*words[:2], 'my options', '--name', 'mine', *words[3:]]) == 0
    short = ['--force_yml', 'train:total_iter=2', 'datasets:train:num_worker_per_gpu=0']
    short += ['datasets:train:batch_size_per_gpu=1', 'datasets:train:gt_size=48']
    check, pretrain, train, *rest, _ = map(words_of, capsys.readouterr().out.splitlines()[1:])
    for command in ([*check, *short], [*pretrain, *short], [*train, *short, 'train:init_t_iters=1'], *rest):
        assert main(command) == 0, command


def test_hidden_leftover_is_not_suggested_for_a_missing_dataset(host_log):
    Path('.my_videos.lmdb.partial').mkdir()
    assert main(['data', 'check', 'my_videos.lmdb']) == 1
    assert 'partial' not in host_log[-1]
