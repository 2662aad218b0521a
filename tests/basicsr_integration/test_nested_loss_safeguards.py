"""The log and the safeguards treat a loss inside a ``CombinedLoss`` like one in an option of its own."""

from types import SimpleNamespace

import pytest
import torch
from basicsr.losses import build_loss
from basicsr.models import build_model

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.training.updates import FiniteTensors
from tests.basicsr_integration.stock_runs import LOSS, stock_options
from tests.models.conftest import model_options

NESTED = 'train.pixel_opt.losses[1]'


def combined(loss):
    return {'type': 'CombinedLoss', 'losses': [{'type': 'L1Loss'}, loss]}


@pytest.mark.extended
def test_log_names_the_nested_option_and_its_changed_recipe(entry_point, clip_root, host_log):
    opt = stock_options(clip_root, 'SRModel', 'pixel_opt')
    opt['logger']['save_checkpoint_freq'], opt['allow'] = 1, ['new_loss_network']
    for total, recipe in enumerate(('texture', 'pointwise'), 1):
        opt['train'].update(total_iter=total, pixel_opt=combined({**LOSS, 'recipe': recipe}))
        assert entry_point(opt, '--auto_resume') == 0
        assert f'{NESTED} uses the {recipe} recipe, because recipe is set.' in host_log
    assert any(f'{NESTED}.recipe: texture -> pointwise' in line and 'saved T' in line for line in host_log)
    assert any('allow lists new_loss_network' in line for line in host_log)


def test_nan_in_a_nested_t_is_found():
    loss = build_loss(combined({**LOSS, 'recipe': 'texture'}))
    tensors = FiniteTensors(SimpleNamespace(cri_pix=loss, get_bare_model=lambda net: net))
    loss.losses[1].learner.exp_avg[0] = torch.nan
    assert tensors.find_problem() == 'cri_pix.losses.1.exp_avg'


def test_nested_relation_loss_without_neighbors_is_rejected_at_the_start():
    opt = model_options('EDVRModel')
    opt['train']['pixel_opt'] = combined({'type': 'RelationMatchingLoss'})
    with pytest.raises(InvalidValueError, match='train.pixel_opt: RelationMatchingLoss'):
        build_model(opt)
