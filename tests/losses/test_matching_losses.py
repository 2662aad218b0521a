import pytest
import torch
from basicsr.losses import build_loss
from basicsr.models import build_model

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import (
    ContentMatchingLoss,
    HuberLoss,
    RelationMatchingLoss,
    content_matching,
    relation_matching,
    shift_at_random,
)
from tests.helpers import REPOSITORY, read_options
from tests.losses.equation_six import terms

TERMS = ('ContentMatchingLoss', 'RelationMatchingLoss', 'HuberLoss')


@pytest.mark.parametrize(('batch', 'frames'), [(1, 3), (3, 3), (2, 7)])  # the first two could also broadcast
@pytest.mark.parametrize('name', TERMS)
def test_frame_and_window_give_the_term_of_equation_six(name, batch, frames):
    output, gt = torch.rand(batch, 3, 32, 32, requires_grad=True), torch.rand(batch, frames, 3, 32, 32)
    expected = terms(output, *(gt[:, frames // 2 + step] for step in (-1, 0, 1)))[TERMS.index(name)]
    value = build_loss({'type': name, 'loss_weight': 2})(output, gt) / 2
    assert value.item() == pytest.approx(expected.item(), rel=1e-4)
    found, wanted = (torch.autograd.grad(each, output)[0] for each in (value, expected))
    assert (found - wanted).norm() < 1e-2 * wanted.norm()


@pytest.mark.parametrize('shape', [(1, 3, 32, 32), (1, 7, 3, 32, 32), (1, 1, 32, 32)])
@pytest.mark.parametrize('options', [{}, {'radius': 2, 'layers': [1, 3], 'delta': 1.0}])
def test_combined_loss_is_the_sum_of_its_terms(shape, options):
    output, gt = torch.rand(shape), torch.rand(1, 7, *shape[-3:])
    (content, _), (relation, _), (total, _) = (
        build_loss({'type': name, **options})(output, gt) for name in (*TERMS[:2], 'DiscriminativeSpaceLoss')
    )
    assert total.item() == pytest.approx((content + relation).item(), rel=1e-5)


@pytest.mark.parametrize('frames', [2, 4])
@pytest.mark.parametrize('name', [*TERMS, 'DiscriminativeSpaceLoss'])
def test_even_window_is_rejected(name, frames):
    with pytest.raises(InvalidValueError, match=f'{name} .*{frames} .*num_frame'):
        build_loss({'type': name})(torch.rand(1, 3, 32, 32), torch.rand(1, frames, 3, 32, 32))


@pytest.mark.parametrize(('leading', 'radius'), [((1,), 1), ((1, 1), 1), ((1, 3), 2)])
def test_relation_loss_requires_neighbors(leading, radius):
    with pytest.raises(InvalidValueError, match=f'{2 * radius + 1} .*REDSRecurrentDataset'):
        RelationMatchingLoss(radius=radius)(torch.rand(1, 3, 32, 32), torch.rand(*leading, 3, 32, 32))


def test_huber_loss_still_compares_the_frames_of_one_flattened_clip():
    output, gt = torch.rand(2, 1, 4, 3, 8, 8)
    with pytest.warns(UserWarning, match='target size'):
        assert HuberLoss()(output[0], gt) == HuberLoss()(output, gt)


def test_mixed_option_file_trains_the_stock_model_on_equation_six():
    opt = read_options(REPOSITORY / 'options/train/EDVR/train_EDVR_M_x4_SR_REDS4_mixed_losses.yml')
    model = build_model(opt | {'is_train': True, 'dist': False, 'num_gpu': 0, 'path': {}})
    model.feed_data({'lq': torch.rand(2, 5, 3, 12, 12), 'gt': (gt := torch.rand(2, 5, 3, 48, 48))})
    torch.manual_seed(1)
    model.optimize_parameters(1)
    frames, log = (model.output.detach(), *gt[:, 1:4].unbind(1)), model.get_current_log()
    torch.manual_seed(1)
    content, relation, _ = terms(*shift_at_random(frames, 16))
    assert log['l_percep'] == pytest.approx((content + relation).item(), abs=relation.item() / 100)
    assert log['l_pix'] == pytest.approx(50 * terms(*frames)[2].item(), rel=1e-5)


@pytest.mark.parametrize('name', ['DiscriminativeSpaceLoss', 'ContentMatchingLoss', 'RelationMatchingLoss'])
def test_only_bare_defaults_log_the_measured_settings(name, host_log):
    for changed in ({'random_shift': 16}, {'loss_weight': 0.1}, {'layers': [1, 2, 3]}):
        build_loss({'type': name, **changed})
    assert not [line for line in host_log if 'defaults' in line]
    loss = build_loss({'type': name})
    loss(torch.rand(1, 3, 32, 32), torch.rand(1, 3, 3, 32, 32))
    (line,) = (line for line in host_log if 'defaults' in line)
    assert (loss.loss_weight, loss.random_shift, list(loss.matching.layers)) == (1, 0, [1, 2, 3, 4])
    assert f'{name} uses its defaults: loss_weight 1, random_shift 0 and layers [1, 2, 3, 4]' in line
    train = read_options(REPOSITORY / 'options/published/train_EDVR_S_mixed_losses.yml')['train']
    shift, weight = train['perceptual_opt']['random_shift'], train['pixel_opt']['loss_weight']
    assert f'random_shift: {shift}, HuberLoss with loss_weight: {weight:g}, and {train["total_iter"]} iter' in line


@pytest.mark.parametrize('delta', [0.01, 0.1])
def test_relation_gradient_is_at_most_delta_times_the_content_gradient(delta):
    truth, error, motion = torch.randn(3, 10_000).double() * 10 ** torch.empty(3, 10_000).uniform_(-4, 1)
    restored = (truth + error).requires_grad_()
    (content,) = torch.autograd.grad(content_matching(restored, truth, delta=delta), restored)
    (relation,) = torch.autograd.grad(relation_matching(restored, truth, truth + motion, delta=delta), restored)
    ratio = (relation / content).abs()
    assert ratio.max().item() == pytest.approx(delta)
    assert (ratio <= delta * error.abs().clamp(delta, 1) * (1 + 1e-6)).all()


@pytest.mark.parametrize('kind', [ContentMatchingLoss, RelationMatchingLoss])
def test_restored_frame_may_have_a_time_axis(kind):
    output, window, loss = torch.rand(1, 3, 32, 32), torch.rand(1, 5, 3, 32, 32), kind()
    assert loss(output[:, None], window) == loss(output, window)
