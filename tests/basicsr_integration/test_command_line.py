"""BasicSR's scripts report a wrong option file, a wrong override and missing weights."""

import pytest

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from tests.basicsr_integration.stock_runs import stock_options


@pytest.fixture
def opt(clip_root):
    options = stock_options(clip_root, 'SRModel', 'perceptual_opt')
    options['train']['total_iter'] = 1
    return options


def test_training_script_rejects_a_test_file_before_writing(opt, pipeline, tmp_path):
    del opt['train']
    with pytest.raises(InvalidValueError, match='basicsr.test'):
        pipeline(opt, script='train')
    assert not (tmp_path / 'experiments').exists()


def test_test_script_warns_of_a_training_file_and_names_missing_weights(opt, pipeline, host_log):
    with pytest.raises(CheckpointError, match='missing.pth.*path.pretrain_network_g'):
        pipeline(opt, '--force_yml', 'path:pretrain_network_g=missing.pth', script='test')
    assert any('is a training file' in line for line in host_log)


@pytest.mark.parametrize('separator', '.:')
def test_override_with_dots_causes_a_warning(opt, pipeline, host_log, separator):
    pipeline(opt, '--force_yml', f'train{separator}total_iter=1')
    assert any('train:total_iter=' in line for line in host_log) == (separator == '.')
    assert not any('is a training file' in line for line in host_log)
