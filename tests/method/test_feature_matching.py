import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.losses import FeatureMatching, content_matching, relation_matching, total_loss

DELTA = 0.01


def features(num_frame, channels=(2, 3, 4, 5), dtype=torch.float64):
    sizes = [8, 4, 2, 1]
    return [0.05 * torch.randn(2, num_frame, c, s, s, dtype=dtype) for c, s in zip(channels, sizes, strict=True)]


def test_content_loss_matches_expected_value():
    # One value inside the threshold, one outside: 0.5 * 0.004^2 and 0.01 * 0.1 - 0.5 * 0.01^2.
    gen, gt = torch.tensor([[[0.004]], [[0.1]]]), torch.zeros(2, 1, 1)
    assert float(content_matching(gen, gt)) == pytest.approx((8e-6 + 9.5e-4) / 2, rel=1e-5)


def test_relation_loss_matches_expected_value():
    # phi_Gen = H(0.1, 0) = 9.5e-4 and H(0.05, 0) = 4.5e-4; phi_GT = H(0.02, 0) = 1.5e-4 and H(0, 0) = 0.
    gen = torch.tensor([0.1, 0.05]).view(2, 1, 1)
    gt = torch.tensor([0.02, 0.0]).view(2, 1, 1)
    neighbour = torch.zeros(2, 1, 1)
    elementwise = 0.5 * ((9.5e-4 - 1.5e-4) ** 2 + 4.5e-4**2) / 2
    assert float(relation_matching(gen, gt, neighbour)) == pytest.approx(elementwise, rel=1e-4)
    mean = 0.5 * ((9.5e-4 + 4.5e-4) / 2 - 1.5e-4 / 2) ** 2
    assert float(relation_matching(gen, gt, neighbour, relation_distance='mean')) == pytest.approx(mean, rel=1e-4)


@pytest.mark.parametrize('distance', ['elementwise', 'mean'])
@pytest.mark.parametrize('radius', [0, 1, 2])
@pytest.mark.parametrize('layers', [(1, 2, 3, 4), (2, 4)])
@pytest.mark.parametrize(('is_whole', 'edge_frames'), [(False, False), (True, False), (True, True)])
def test_feature_matching_matches_reference_implementation(distance, radius, layers, is_whole, edge_frames):
    """Check equation 6 with three or all frames generated, using either full windows only or all available pairs."""
    num_frame = 2 * radius + 3
    gt, gen = features(num_frame), features(num_frame if is_whole else 3)

    def phi(a, b):
        value = F.huber_loss(a, b, reduction='none', delta=DELTA)
        return value if distance == 'elementwise' else value.flatten(1).mean(1)

    contents, relations = [], []
    for x, y in ((gen[layer - 1], gt[layer - 1]) for layer in layers):
        for t in range(num_frame) if edge_frames else range(radius, radius + 3):
            restored = x[:, t if is_whole else t - radius]
            contents.append(F.huber_loss(restored, y[:, t], delta=DELTA))
            for other in range(max(t - radius, 0), min(t + radius + 1, num_frame)):
                if other != t:
                    of_gen, of_gt = phi(restored, y[:, other]), phi(y[:, t], y[:, other])
                    relations.append(F.huber_loss(of_gen, of_gt, delta=DELTA))
    matching = FeatureMatching(
        radius=radius, relation_distance=distance, layers=layers, content_weight=2.0, relation_weight=5.0
    )
    content, relation = matching(gen, gt, edge_frames=edge_frames)
    torch.testing.assert_close(content, 2.0 * torch.stack(contents).mean(), rtol=1e-9, atol=0)
    if radius == 0:
        assert relation is None
    else:
        torch.testing.assert_close(relation, 5.0 * torch.stack(relations).mean(), rtol=1e-9, atol=0)


def test_too_few_generated_frames_are_rejected():
    with pytest.raises(ValueError, match='5 generated.*edge_frames=True.*got 3'):
        FeatureMatching()(features(3), features(5), edge_frames=True)
    with pytest.raises(ValueError, match='3 generated.*edge_frames=False.*got 2'):
        FeatureMatching()(features(2), features(5))


def test_total_loss_skips_missing_terms():
    content, relation = torch.tensor(1.0), torch.tensor(2.0)
    assert float(total_loss(content, relation)) == 3
    assert float(total_loss(content)) == 1
    assert float(total_loss(content, None, pixel=torch.tensor(4.0))) == 5


def test_ground_truth_features_get_no_gradient():
    gt = [f.requires_grad_() for f in features(3)]
    gen = [f.requires_grad_() for f in features(1)]
    content, relation = FeatureMatching()(gen, gt)
    (content + relation).backward()
    assert all(f.grad is None for f in gt)
    assert all(f.grad.abs().sum() > 0 for f in gen)


@pytest.mark.parametrize(
    ('options', 'error', 'message'),
    [
        ({'layers': [1, 5]}, ValueError, r'layers must be .*\[1, 2, 3, 4\].*got \[1, 5\]'),
        ({'layers': [2, 2]}, ValueError, r'layers must be .*got \[2, 2\]'),
        ({'radius': 1.0}, TypeError, 'radius must be an integer'),
    ],
)
def test_invalid_options_are_rejected(options, error, message):
    with pytest.raises(error, match=message):
        FeatureMatching(**options)
