"""Tests of host models that transform the ground truth in ``feed_data``."""

import pytest
import torch
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from basicsr.models.video_base_model import VideoBaseModel
from basicsr.models.video_recurrent_model import VideoRecurrentModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.models.windows import follow, take_window
from tests.models.conftest import sample
from tests.models.host_classes import options_over, own_hosts  # noqa: F401


def host_that_changes(name, base, change):
    """Register a host model that transforms lq and gt after BasicSR's ``feed_data`` has stored them."""

    def feed_data(self, data):
        base.feed_data(self, data)
        if self.is_train:
            self.lq, self.gt = change(self.lq, self.gt)

    MODEL_REGISTRY.register(type(name, (base,), {'feed_data': feed_data}))


CHANGES = {  # each transform takes a clip, window or frame, and its scale relative to lq
    'FlippingFrames': (SRModel, lambda clip, scale: clip.flip(-1)),
    'FlippingWindows': (VideoBaseModel, lambda clip, scale: clip.flip(-2)),
    'TurningClips': (VideoRecurrentModel, lambda clip, scale: clip.transpose(-2, -1).flip(-1)),
    'ReversingClips': (VideoRecurrentModel, lambda clip, scale: clip.flip(1)),
    'MirroringClips': (VideoRecurrentModel, lambda clip, scale: torch.cat((clip, clip.flip(1)), dim=1)),
    'CuttingClips': (VideoRecurrentModel, lambda clip, scale: clip[:, 1:4]),
    'CroppingWindows': (VideoBaseModel, lambda clip, scale: clip[..., 2 * scale : 14 * scale, : 12 * scale]),
    'FlippingSamples': (VideoBaseModel, lambda clip, scale: torch.stack((clip[0], clip[1].flip(-1)))),
    'CopyingClips': (VideoRecurrentModel, lambda clip, scale: clip.clone()),
}


@pytest.mark.parametrize('fake', ['mixed', 'generated'])
@pytest.mark.parametrize('host_model', CHANGES)
def test_augmentation_in_model_matches_augmentation_in_dataset(host_model, fake):
    """In both training phases, the result is bit-exact with BasicSR's model on samples that are already augmented."""
    base, change = CHANGES[host_model]
    host_that_changes(host_model, base, lambda lq, gt: (change(lq, 1), change(gt, 2)))
    num_frame = 5 if base is VideoRecurrentModel or fake == 'generated' else 3
    models = []
    for name in (host_model, base.__name__):
        torch.manual_seed(0)
        models.append(build_model(options_over(name, train={'init_t_iters': 1}, fake=fake)))
    torch.manual_seed(1)
    for iteration in range(1, 4):
        data = sample(num_frame)
        changed = {**data, 'lq': change(data['lq'], 1), 'gt': change(data['gt'], 2)}
        for model, given in zip(models, (data, changed), strict=True):
            model.feed_data(given)
            model.optimize_parameters(iteration)
        changing, plain = models
        assert torch.equal(changing.window.gt_window, plain.window.gt_window)
        assert changing.get_current_log() == plain.get_current_log()
    for net, other in ((changing.net_g, plain.net_g), (changing.net_t, plain.net_t)):
        for name, value in net.state_dict().items():
            assert torch.equal(value, other.state_dict()[name]), name


@pytest.mark.parametrize('init_t_iters', [0, 1])
@pytest.mark.parametrize(
    ('host_model', 'change', 'message'),
    [
        (
            'Sharpening',
            lambda gt: gt * 1.1,
            r'.*gt \(2, 3, 32, 32\).*values differ',
        ),
        (
            'Halving',
            lambda gt: torch.nn.functional.avg_pool2d(gt, 2),
            r'.*gt \(2, 3, 16, 16\).*\(2, 3, 32, 32\)',
        ),
        ('WritingInPlace', lambda gt: gt.mul_(2).sub_(1), '.*gt in place'),
    ],
)
def test_unsupported_transform_error_includes_model_name(host_model, change, message, init_t_iters):
    host_that_changes(host_model, SRModel, lambda lq, gt: (lq, change(gt)))
    model = build_model(options_over(host_model, train={'init_t_iters': init_t_iters, 'pixel_opt': None}))
    before = [p.clone() for p in (*model.net_g.parameters(), *model.net_t.parameters())]
    if host_model == 'Halving':
        model.net_g.shuffle = torch.nn.Sequential(model.net_g.shuffle, torch.nn.AvgPool2d(2))
    model.feed_data(sample())
    with pytest.raises(InvalidValueError, match=f'host_model: {host_model} {message}'):
        model.optimize_parameters(1)
    assert all(map(torch.equal, before, (*model.net_g.parameters(), *model.net_t.parameters())))


def windows_of(gt, lq, generator_type='sliding_window', fake='mixed'):
    return take_window(lq, gt, generator_type=generator_type, radius=1, fake=fake, section='discriminative_opt')


def test_augmentation_is_inferred_from_lq_when_gt_is_black():
    """The center frame is black but its neighbors are not, so only the input reveals the flip."""
    torch.manual_seed(0)
    gt, lq = torch.rand(2, 3, 3, 8, 8), torch.rand(2, 3, 3, 4, 4)
    gt[:, 1] = 0
    window = windows_of(gt, lq)
    followed = follow(window, window.gt.flip(-1), lq.flip(-1))
    assert torch.equal(followed.gt_window, gt.flip(-1))
    assert torch.equal(follow(window, window.gt.clone(), lq).gt_window, gt)
    noisy = lq + 0.1  # matches no transform
    assert torch.equal(follow(window, window.gt.clone(), noisy).gt_window, gt)
    crop = window.gt[..., 2:6, 0:4]
    assert torch.equal(follow(window, crop, lq[..., 1:3, 0:2]).gt_window, gt[..., 2:6, 0:4])
    with pytest.raises(InvalidValueError, match='ambiguous'):
        follow(window, crop.clone(), noisy[..., 1:3, 0:2])


def test_flattened_ground_truth_is_supported():
    gt, lq = torch.rand(2, 5, 3, 8, 8), torch.rand(2, 5, 3, 4, 4)
    window = windows_of(gt, lq, generator_type='recurrent')
    assert follow(window, gt.view(-1, 3, 8, 8), lq) is window
    assert torch.equal(follow(window, gt.flip(1).view(-1, 3, 8, 8), lq.flip(1)).gt_window, gt.flip(1))
    with pytest.raises(InvalidValueError, match=r'gt \(10, 3, 8, 8\).*values differ'):
        follow(window, gt.transpose(0, 1).reshape(-1, 3, 8, 8), lq)  # (T*B, C, H, W)
    with pytest.raises(InvalidValueError, match='number of samples'):
        follow(window, gt[:1], lq)


def test_misaligned_crop_is_rejected_when_neighbors_are_generated():
    gt, lq = torch.rand(2, 5, 3, 16, 16), torch.rand(2, 5, 3, 8, 8)
    window = windows_of(gt, lq, fake='generated')
    with pytest.raises(InvalidValueError, match=r'\(3, 0, 8, 8\).*lq'):
        follow(window, window.gt[..., 3:11, 0:8], lq[:, 1:4, :, 1:5, 0:4])
    mixed = windows_of(gt, lq)
    assert torch.equal(follow(mixed, mixed.gt[..., 3:11, 0:8], lq).gt_window, gt[:, 1:4, :, 3:11, 0:8])


def test_missing_sample_keys_are_reported():
    model = build_model(options_over('SRModel'))
    with pytest.raises(InvalidValueError, match='missing lq.*gt, kernel1.*DiscriminativeSpaceModel.*SRModel'):
        model.feed_data({'gt': torch.rand(2, 3, 32, 32), 'kernel1': torch.rand(2, 21, 21)})
    with pytest.raises(InvalidValueError, match='missing gt'):
        model.feed_data({'lq': torch.rand(2, 3, 16, 16)})


@pytest.mark.parametrize('batch', [1, 2])
@pytest.mark.parametrize('generator_type', ['sliding_window', 'recurrent'])
def test_unchanged_ground_truth_is_recognized_at_any_batch_size(batch, generator_type):
    gt, lq = torch.rand(batch, 3, 3, 8, 8), torch.rand(batch, 3, 3, 4, 4)
    window = windows_of(gt, lq, generator_type)
    assert follow(window, window.gt, lq) is window
    assert torch.equal(follow(window, window.gt.transpose(-2, -1), lq.transpose(-2, -1)).gt_window, gt.mT)
    with pytest.raises(InvalidValueError, match='gt in place'):
        follow(window, window.gt.mul_(2), lq)
