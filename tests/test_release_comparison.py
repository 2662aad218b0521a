"""The script that compares the checkout with a release."""

import runpy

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
    newest = (REPOSITORY / 'docs/changelog.md').read_text('utf-8').split('\n## ')[1]
    intended = yaml.safe_load((REPOSITORY / 'scripts/release/intended.yml').read_bytes())['differences'] or ()
    assert [each['changelog'] for each in intended if each['changelog'] not in newest] == []
