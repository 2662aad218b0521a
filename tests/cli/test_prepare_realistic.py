"""Tests for ``dlvr data prepare --degradation realistic``."""

import json
import re

import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.realistic import presets

REALISTIC = ['--degradation', 'realistic']


def prepare(*arguments):
    return main(['data', 'prepare', *map(str, arguments), '--jobs', '1'])


def read_clip(root):
    store = ClipStore(root)
    return np.stack(list(store.read_frames(store.clips['001'])))


def recorded(root):
    return json.loads((root / '.prepare.json').read_text())['degradation']


@pytest.mark.parametrize('suffix', ['.lmdb', ''])
def test_lq_dataset_names_are_numbered_only_for_multiple_copies(clip_root, host_log, suffix):
    arguments = (clip_root / 'GT', clip_root / f'hq{suffix}', *REALISTIC, '--preset', 'phone')
    assert prepare(*arguments) == 0
    assert prepare(*arguments, '--copies', 3) == 0
    made = sorted(path.name for path in clip_root.glob('hq_*'))
    assert made == sorted(f'hq_realisticx4{each}{suffix}' for each in ('', '_0', '_1', '_2'))
    clips = [read_clip(clip_root / f'hq_realisticx4{each}{suffix}') for each in ('', '_0', '_1', '_2')]
    assert clips[0].shape == (7, 16, 20, 3)
    assert np.array_equal(clips[0], clips[1])
    assert not np.array_equal(clips[1], clips[2])
    assert not np.array_equal(clips[2], clips[3])
    assert main(['data', 'check', str(clip_root / f'hq{suffix}'), '--lq', str(clip_root / f'hq_realisticx4_2{suffix}'),
                 '--jobs', '1']) == 0  # fmt: skip


def test_increasing_copies_keeps_existing_lq_datasets(clip_root, host_log):
    arguments = (clip_root / 'GT', clip_root / 'gt.lmdb', *REALISTIC, '--lq-target', clip_root / 'bad.lmdb')
    assert prepare(*arguments, '--copies', 2) == 0
    before = (clip_root / 'bad_1.lmdb/data.mdb').stat().st_mtime_ns
    assert prepare(*arguments, '--copies', 3) == 0
    assert (clip_root / 'bad_1.lmdb/data.mdb').stat().st_mtime_ns == before
    assert [recorded(clip_root / f'bad_{copy}.lmdb')['copy'] for copy in range(3)] == [0, 1, 2]
    assert prepare(*arguments, '--copies', 3, '--seed', 1) == 1
    assert 'bad_0.lmdb already exists' in host_log[-1]
    assert recorded(clip_root / 'bad_0.lmdb')['seed'] == 0


def test_degradation_options_file_overrides_preset(clip_root):
    file = clip_root / 'own.yml'
    file.write_text('first:\n  noise: ~\nlast:\n  video: {probability: 0.25}\n')
    arguments = ('--preset', 'dvd', '--scale', 2, '--degradation-options', file)
    assert prepare(clip_root / 'GT', clip_root / 'gt.lmdb', *REALISTIC, *arguments) == 0
    degradation = recorded(clip_root / 'gt_realisticx2.lmdb')['degradation']
    expected = presets.read_options(
        {'preset': 'dvd', 'first': {'noise': None}, 'last': {'video': {'probability': 0.25}}}, 'expected'
    )
    assert degradation['scale'] == 2
    assert degradation['options']['preset'] == 'dvd'
    assert degradation['options']['first']['noise'] is None
    assert degradation['options']['last']['video']['probability'] == 0.25
    assert degradation['options']['last']['video']['gop'] == list(expected.last.video.gop)


@pytest.mark.parametrize(
    ('flags', 'message'),
    [
        ([*REALISTIC, '--copies', '0'], '--copies.*got 0'),
        (['--degradation', 'BI', '--copies', '2'], '--copies.*--degradation realistic'),
        (['--degradation', 'BD', '--seed', '0'], '--seed.*--degradation realistic'),
        (['--preset', 'dvd'], '--preset.*--degradation realistic'),
        (['--degradation-options', 'own.yml'], '--degradation-options.*--degradation realistic'),
        ([*REALISTIC, '--lq-source', 'X4'], '--lq-source.*--degradation'),
        ([*REALISTIC, '--degradation-options', 'none.yml'], 'none.yml does not exist'),
        ([*REALISTIC, '--degradation-options', 'typo.yml'], 'typo.yml: degradation.first.blurr: unknown option'),
        ([*REALISTIC, '--degradation-options', 'range.yml'], r'range.yml: degradation.first.blur.sigma.*\[2, 1\]'),
        ([*REALISTIC, '--degradation-options', 'type.yml'], "type.yml: type.*'BI'"),
        ([*REALISTIC, '--degradation-options', 'preset.yml', '--preset', 'dvd'], 'preset.yml.*web.*--preset'),
    ],
)
def test_invalid_realistic_arguments_are_rejected_before_writing(clip_root, monkeypatch, host_log, flags, message):
    monkeypatch.chdir(clip_root)
    for name, text in {
        'own': 'first: ~', 'typo': 'first: {blurr: ~}',
        'range': 'first: {blur: {sigma: [2, 1]}}', 'type': 'type: BI', 'preset': 'preset: web',
    }.items():  # fmt: skip
        (clip_root / f'{name}.yml').write_text(text)
    assert prepare('GT', 'out.lmdb', *flags) == 1
    assert re.search(message, host_log[-1])
    assert not list(clip_root.glob('*out*'))


def test_lq_target_must_differ_from_gt_target(clip_root, host_log):
    target = clip_root / 'gt.lmdb'
    for flags in (['--degradation', 'BI'], REALISTIC):
        assert prepare(clip_root / 'GT', target, *flags, '--lq-target', clip_root / 'GT/../gt.lmdb', '--force') == 1
        assert re.search('gt.lmdb.*--lq-target', host_log[-1])
        assert not target.exists()


def test_unknown_preset_is_rejected(clip_root, capsys):
    with pytest.raises(SystemExit):
        prepare(clip_root / 'GT', clip_root / 'out.lmdb', *REALISTIC, '--preset', 'vhs')
    assert "invalid choice: 'vhs'" in capsys.readouterr().err
