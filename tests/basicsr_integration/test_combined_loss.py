"""``CombinedLoss`` trains like the same losses in separate options, with both entry points."""

import shutil

import pytest
import torch
from basicsr.losses import build_loss
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import MODEL_REGISTRY

from tests.basicsr_integration.stock_runs import LOSS, stock_options, weights_in
from tests.runs.training.runs import assert_equal, go_back_to

L1 = {'type': 'L1Loss', 'loss_weight': 0.5}
PAPER = [{'type': 'HuberLoss', 'loss_weight': 50}, {'type': 'DiscriminativeSpaceLoss', 'random_shift': 16}]


def combined(*losses):
    return {'type': 'CombinedLoss', 'losses': list(losses)}


@pytest.mark.extended
@pytest.mark.parametrize(
    ('model', 'slot', 'losses'),
    [
        ('SRModel', 'pixel_opt', [L1, LOSS]),
        ('VideoRecurrentModel', 'perceptual_opt', [L1, LOSS]),
        ('EDVRModel', 'pixel_opt', PAPER),
    ],
)
def test_weights_equal_those_of_separate_options_also_after_resuming(
    entry_point, clip_root, tmp_path, model, slot, losses
):
    opt = stock_options(clip_root, model, slot)
    if losses is PAPER:
        opt['datasets']['train']['gt_frames'] = 'all'
    opt['train'].update(pixel_opt=losses[0], perceptual_opt=losses[1])
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path, 4)
    shutil.rmtree(tmp_path / 'experiments')
    opt['train'].update({'pixel_opt': None, 'perceptual_opt': None, slot: combined(*losses)})
    assert entry_point(opt) == 0
    assert_equal(weights_in(tmp_path, 4), expected)
    go_back_to(tmp_path, 'tiny', 2)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(tmp_path, 4), expected)


class LateLoss(SRModel):
    """Builds a loss from its own key, and only in the second step."""

    def optimize_parameters(self, current_iter):
        if current_iter == 2:
            self.cri_pix = build_loss(self.opt['train']['late_opt'])
        super().optimize_parameters(current_iter)


def test_model_may_build_the_sum_late_and_from_its_own_key(pipeline, clip_root, tmp_path, monkeypatch):
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'LateLoss', LateLoss)
    opt = stock_options(clip_root, 'SRModel', 'pixel_opt') | {'model_type': 'LateLoss'}
    opt['train'].update(total_iter=2, pixel_opt=L1, late_opt=combined(L1, LOSS))
    pipeline(opt)
    losses = torch.load(tmp_path / 'experiments/tiny/training_states/2.state', weights_only=True)['losses']
    assert losses['cri_pix.losses.1']['steps'] == 1


@pytest.mark.parametrize(
    ('loss', 'key'),
    [({**LOSS, 'loss_wieght': 1}, 'loss_wieght'), ({'type': 'L1Los'}, 'type'), ({**L1, 'reduction': 'none'}, 'red')],
)
def test_wrong_nested_option_is_named(entry_point, clip_root, host_log, capsys, loss, key):
    opt = stock_options(clip_root, 'SRModel', 'pixel_opt')
    opt['train']['pixel_opt'] = combined(L1, loss)
    assert entry_point(opt) == 1
    assert f'losses[1].{key}' in ''.join(host_log) + capsys.readouterr().err
