"""The script that compares the checkout with a release."""

import json
import os
import runpy
import subprocess
import sys
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch
import yaml

from tests.helpers import REPOSITORY

OUTCOMES = runpy.run_path(str(REPOSITORY / 'scripts/release/outcomes.py'))
Intentions = runpy.run_path(str(REPOSITORY / 'scripts/release/intentions.py'))['Intentions']


def outcome(folder, *, code=0, weight=1.0, rate=0.1, pixel=0, score='30.0000', version='0.1', log='20200101_000000'):
    (folder / 'models').mkdir(parents=True)
    (folder / 'run.yml').write_text(version)
    inputs = OUTCOMES['list_files'](folder)
    state = {'params': {'bias': torch.tensor(weight)}, 'groups': [{'lr': rate}], 'description': {'version': version}}
    torch.save(state, folder / 'models/net_g.pth')
    cv2.imwrite(str(folder / 'frame.png'), np.full((2, 2, 3), pixel, np.uint8))
    (folder / f'train_{log}.log').write_text(version)
    (folder / 'output.txt').write_text(f'Validation\n\t # psnr: {score}\t # 000: 1.0\n{version}\n')
    return OUTCOMES['read_outcome'](folder, inputs, [code])


def test_each_kind_of_difference_is_found_and_metadata_is_ignored(tmp_path):
    before = outcome(tmp_path / 'before')
    cases = [
        ({'version': '0.2', 'log': '20210101_000000'}, []),
        ({'code': 1}, ['new failure']),
        ({'weight': 1 + 1e-7}, ['weights']),
        ({'rate': 0.2}, ['weights']),
        ({'pixel': 1}, ['images']),
        ({'score': '30.0001'}, ['scores']),
        ({'log': 'other'}, ['files']),
    ]
    for index, (changes, kinds) in enumerate(cases):
        assert list(OUTCOMES['find_differences'](before, outcome(tmp_path / str(index), **changes))) == kinds
    assert list(OUTCOMES['find_differences'](outcome(tmp_path / 'failed', code=1), before)) == ['exit code']


@pytest.mark.parametrize(
    ('changes', 'kinds'),
    [
        ({}, []),
        ({'run/models/net_g_latest.pth': 'other'}, ['weights']),
        ({'run/models/net_g_2.pth': 'early'}, ['files']),
        ({'run/a_4.png': 'periodic'}, ['images']),
        ({'run/a_6.png': 'final'}, ['files']),
    ],
)
def test_adding_a_loss_may_change_only_what_is_documented(monkeypatch, changes, kinds):
    monkeypatch.setitem(sys.modules, 'outcomes', SimpleNamespace(**OUTCOMES))
    remove = runpy.run_path(str(REPOSITORY / 'scripts/release/documented.py'))['without_documented_differences']
    shared = {'run/models/net_g_latest.pth': 'last', 'run/a_2.png': 'first'}
    plain = {**shared, 'run/training_states/3.state': 'G', 'run/a_4.png': 'periodic', 'run/a_6.png': 'final'}
    with_loss = {**shared, 'run/training_states/3.state': 'G and T', 'run/a_4.png': 'final'}
    with_loss |= {'run/models/net_g_4.pth': 'last', 'run/training_states/4.state': 'G and T', **changes}
    outcomes = (OUTCOMES['Outcome']([0], [], files) for files in (plain, with_loss))
    assert list(OUTCOMES['find_differences'](*remove(*outcomes, 4))) == kinds


@pytest.mark.slow
@pytest.mark.posix('fork')
def test_worker_runs_a_fork_with_the_chosen_plugin_or_without_any(tmp_path):
    runpy.run_path(str(REPOSITORY / 'scripts/release/fork.py'))['write_fork'](tmp_path, edits_script=True)
    (tmp_path / 'release').mkdir()
    (tmp_path / 'release/dlvr_plugin.py').write_text('')
    (tmp_path / 'plugin.py').write_text('import dlvr_plugin\nprint(dlvr_plugin.__file__)')
    (tmp_path / 'edited.py').write_text('from basicsr.models.sr_model import SRModel\nSRModel.follow_score')
    jobs = [(str(tmp_path / 'release'), 'plugin'), ('', 'plugin'), ('', 'edited')]
    lines = ''.join(json.dumps([str(tmp_path), tree, module, []]) + '\n' for tree, module in jobs)
    command = [sys.executable, REPOSITORY / 'scripts/release/worker.py']
    codes = subprocess.check_output(command, input=lines, text=True, env=os.environ | {'PYTHONPATH': ''})
    assert codes.split() == ['0', '1', '0']
    assert str(tmp_path / 'release/dlvr_plugin.py') in (tmp_path / 'output.txt').read_text('utf-8')


def intentions_of(tmp_path, version, cases, kinds):
    (tmp_path / 'dlvr_plugin/core').mkdir(parents=True, exist_ok=True)
    (tmp_path / 'dlvr_plugin/core/version.py').write_text(f'__version__ = {version!r}')
    file = tmp_path / 'intended.yml'
    file.write_text(yaml.safe_dump({'release': '0.9.0', 'differences': [{'cases': cases, 'kinds': kinds}]}))
    return Intentions(tmp_path, file)


def test_intended_differences_apply_only_to_their_release_and_must_occur(tmp_path):
    assert not intentions_of(tmp_path, '0.8.0', ['a/*'], ['exit code']).covers('a/1', 'exit code')
    intended = intentions_of(tmp_path, '0.9.0', ['a/*', 'b/*', 'c/*'], ['exit code'])
    assert [intended.covers('a/1', kind) for kind in ('exit code', 'new failure')] == [True, False]
    assert intended.list_absent(skipped=['c/1']) == ['b/*']


@pytest.mark.parametrize(('cases', 'kinds'), [('a/*', ['files']), (['a/*'], 'files'), (['a/*'], ['file'])])
def test_malformed_intention_is_rejected(tmp_path, cases, kinds):
    with pytest.raises(SystemExit, match='is invalid'):
        intentions_of(tmp_path, '0.9.0', cases, kinds)


def test_each_intended_difference_has_its_changelog_entry():
    newest = (REPOSITORY / 'docs/changelog.md').read_text('utf-8').split('\n## ')[2]  # after the promises
    intended = yaml.safe_load((REPOSITORY / 'scripts/release/intended.yml').read_bytes())['differences'] or ()
    assert [each['changelog'] for each in intended if each['changelog'] not in newest] == []
