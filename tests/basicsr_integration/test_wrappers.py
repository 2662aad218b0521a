"""Every wrapper has the signature and the result of the function that it replaces, also in a fork."""

import json
from copy import deepcopy

import pytest

from dlvr_plugin.basicsr_integration.bug_fixes import bug_fixes
from tests.basicsr_integration import wrapper_audit
from tests.basicsr_integration.conftest import INSTALLED
from tests.basicsr_integration.stock_runs import image_options
from tests.helpers import write_options


@pytest.mark.extended
@pytest.mark.parametrize('kind', ['stock', 'fork with the stock loop', 'fork'])
def test_all_wrappers_are_transparent(tmp_path, python, kind):
    if kind != 'stock':
        wrapper_audit.write_fork(INSTALLED, tmp_path / 'fork/basicsr', kept=['train_pipeline'] * (kind != 'fork'))
    plain = image_options(tmp_path)
    opt = deepcopy(plain)
    opt['train'].update(perceptual_opt={'type': 'DiscriminativeSpaceLoss'}, **{} if kind == 'fork' else {'amp': 'bf16'})
    opt['logger']['keep_last'] = 1
    files = [write_options(each, tmp_path / f'{number}.yml') for number, each in enumerate((plain, opt))]
    python(wrapper_audit.__file__, *files, path=[tmp_path / 'fork'], DLVR_REGISTER='0')
    report = json.loads((tmp_path / 'audit.json').read_text())
    assert report['faults'] == []
    # The audit must not pass by finding nothing.
    assert {'basicsr.train.build_dataloader', 'SRModel.validation'} <= {*report['found']}
    assert {'parse_options', 'build_dataloader', 'BaseModel.validation', 'imfrombytes'} <= {*report['called']}
    if kind == 'stock':
        assert {patch.name for patch in bug_fixes()} <= {each.rpartition('.')[2] for each in report['found']}
