import pytest
import torch
from basicsr.losses import build_loss
from basicsr.models import build_model
from skimage import data
from torchvision.transforms.functional import gaussian_blur

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import (
    ContentMatchingLoss,
    DiscriminativeSpaceLoss,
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
    value = (
        build_loss({'type': name, 'loss_weight': 2, **({} if name == 'HuberLoss' else {'random_shift': 0})})(output, gt)
        / 2
    )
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
    content, relation, _ = terms(*shift_at_random(frames, 8, flip=True))
    assert log['l_percep'] == pytest.approx((content + relation).item(), abs=relation.item() / 100)
    assert log['l_pix'] == pytest.approx(terms(*frames)[2].item(), rel=1e-5)


@pytest.mark.parametrize('name', ['DiscriminativeSpaceLoss', 'ContentMatchingLoss', 'RelationMatchingLoss'])
@pytest.mark.parametrize(('side', 'shift'), [(16, 0), (20, 4), (40, 8), (64, 16)])
def test_default_shift_fits_the_crop_and_flips_it(name, side, shift):
    output, gt = torch.rand(1, 3, side, side, requires_grad=True), torch.rand(1, 3, 3, side, side)
    torch.manual_seed(3)
    value, frames = build_loss({'type': name})(output, gt), torch.stack((output, *gt.unbind(1)))
    torch.manual_seed(3)
    LossNetT()  # building the loss has sampled the same numbers
    numbers = torch.randint(4 * shift, (2,)).tolist() if shift else [0, 0]
    for dim, number in zip((-2, -1), numbers, strict=True):
        frames = frames.narrow(dim, number // 4, side - shift)
        frames = frames.flip(dim) if number % 2 else frames
    frames = frames.mT if numbers[0] % 4 > 1 else frames
    content, relation, _ = terms(*frames)
    expected = {'Con': content, 'Rel': relation, 'Dis': content + relation}[name[:3]]
    assert value.item() == pytest.approx(expected.item(), rel=1e-4)


def test_default_shift_leaves_no_fixed_pattern_in_the_gradient():
    def pattern(loss):
        total = 0
        for _ in range(48):
            gt = torch.nn.functional.interpolate(torch.rand(1, 3, 32, 32), size=64, mode='bicubic')
            output = torch.nn.functional.avg_pool2d(gt, 3, 1, 1).requires_grad_()
            loss(output, gt).backward()
            total = total + output.grad[..., 16:48, 16:48].abs().reshape(-1, 8, 4, 8, 4).mean((0, 1, 3))
        return total.std() / total.mean()

    assert pattern(ContentMatchingLoss()) < pattern(ContentMatchingLoss(random_shift=0)) / 2


def test_default_pixel_weight_keeps_its_measured_balance_with_the_bundled_t():
    """The mixing results were measured with both weights at 1. A T with a ratio of 0.03 caused a grid."""
    gt = torch.from_numpy(data.stereo_motorcycle()[0][200:328, 300:428]).permute(2, 0, 1)[None] / 255
    output = gaussian_blur(gt, 7, 1.5).requires_grad_()
    losses = HuberLoss(), DiscriminativeSpaceLoss()
    pixel, features = (torch.autograd.grad(loss(output, gt), output)[0].norm() for loss in losses)
    assert float(pixel / features) == pytest.approx(0.087, rel=0.2)


def test_validation_with_the_default_shift_compares_whole_frames():
    output, gt = torch.rand(1, 3, 64, 64, requires_grad=True), torch.rand(1, 3, 64, 64)
    with torch.no_grad():
        assert ContentMatchingLoss()(output, gt).item() == pytest.approx(terms(output, gt, gt, gt)[0].item(), rel=1e-4)


@pytest.mark.parametrize(
    'shapes',
    [((1, 3, 32, 32), (1, 3, 48, 48)), ((2, 3, 32, 32), (1, 3, 32, 32)), ((1, 3, 3, 32, 32), (1, 5, 3, 32, 32))],
)
def test_other_shapes_are_rejected(shapes):
    with pytest.raises(InvalidValueError, match='ContentMatchingLoss got the shapes'):
        ContentMatchingLoss()(*map(torch.rand, shapes))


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
