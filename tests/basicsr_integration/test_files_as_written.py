"""An option file that BasicSR runs as intended is not stopped after a loss of the plugin has been added to it."""

import pytest
import yaml
from basicsr.models.sr_model import SRModel

from dlvr_plugin.options.yaml_reader import OptionsError
from tests.basicsr_integration import conftest
from tests.basicsr_integration.stock_runs import image_options
from tests.options.checking import set_key


@pytest.fixture
def opt(tmp_path):
    options = image_options(tmp_path)
    options['train']['pixel_opt'] = {'type': 'HuberLoss'}
    return options


def write_as(monkeypatch, text):
    monkeypatch.setattr(conftest, 'write_options', lambda options, path: path.write_text(text) and path)


def test_top_level_key_may_hold_anchors(entry_point, opt):
    opt = {'x-loss': opt['train']['pixel_opt'], 'shared': {'steps': opt['train']['scheduler']['milestones']}, **opt}
    with pytest.MonkeyPatch.context() as patch:
        write_as(patch, yaml.safe_dump(opt, sort_keys=False))
        assert entry_point(opt) == 0
        write_as(patch, yaml.safe_dump(opt | {'pixel_opt': opt['x-loss']}, sort_keys=False))
        assert entry_point(opt) == 1


def test_loose_values_and_leftovers_are_warnings(pipeline, opt, host_log):
    changes = {
        'path.strict_load': True,
        'path.resume_state': '',
        'datasets.train.name': 'DIV2K/sub',
        'datasets.train.use_rot': 1,
        'datasets.train.use_flip': True,
        'datasets.train.scale': 4,
        'datasets.val.name': 2019,
        'train.perceptual_opt': False,
        'train.scheduler.milestones': [4, 2],
        'val.suffix': '',
        'val.rgb2bgr': True,
        'val.pbar': 0,
    }
    for key, value in changes.items():
        set_key(opt, key, value)
    pipeline(opt)
    (warning,) = (line for line in host_log if line.startswith('Continuing'))
    assert all(f' {key}: ' in warning for key in changes)


@pytest.mark.parametrize(
    ('key', 'value'), [('datasets.train.scale', 2), ('datasets.train.use_rot', 'false'), ('val.chunk_overlap', 3)]
)
def test_mistake_beside_a_loose_value_stops(pipeline, opt, key, value):
    opt['val']['suffix'] = ''
    set_key(opt, key, value)
    with pytest.raises(OptionsError, match=f'(?s)^1 problem.*{key}'):
        pipeline(opt)


def test_tuples_and_duplicates_that_lose_nothing_are_accepted(pipeline, opt, monkeypatch):
    opt['train']['optim_g']['betas'] = (0.9, 0.99)
    text = yaml.dump(opt, sort_keys=False) + 'scale: 4\n'
    write_as(monkeypatch, text)
    pipeline(opt)
    write_as(monkeypatch, f'{text}scale: 2\n')
    with pytest.raises(OptionsError, match='duplicate key scale'):
        pipeline(opt)


def test_overrides_are_checked_as_basicsr_reads_them(pipeline, opt):
    opt['datasets']['val']['filename_tmpl'] = '{}x4'
    pipeline(opt, '--force_yml', 'datasets:val:filename_tmpl={}')
    with pytest.raises(OptionsError, match='use_rot'):  # a string, and therefore true
        pipeline(opt, '--force_yml', 'datasets:train:use_rot=no')


def test_output_folder_of_a_custom_model_does_not_lead_into_the_archive(pipeline, opt, tmp_path, monkeypatch):
    (folder := tmp_path / 'experiments/tiny/maps').mkdir(parents=True)
    seen = []
    monkeypatch.setattr(SRModel, 'setup_schedulers', lambda self: seen.append(self.opt['val']['map_folder']))
    opt['val']['map_folder'] = str(folder)
    pipeline(opt)
    assert seen == [str(folder)]
