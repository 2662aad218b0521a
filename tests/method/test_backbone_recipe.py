"""Compares the recipes that have a backbone with an implementation on torchvision's ResNet, and checks weight files."""

import hashlib

import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.core.errors import CheckpointError, UserError
from dlvr_plugin.method.recipes import backbone_network
from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from tests.method.calls import assert_near, assert_same, blurred_pair, pair, seeded_loss, state_of, step
from tests.method.references import huber, window_means


def resnet(blocks):
    """Return the bundled network in torchvision's class, or a ResNet-18 with random weights and statistics."""
    models = pytest.importorskip('torchvision.models.resnet')
    torch.manual_seed(1)
    net = models.ResNet(models.BasicBlock, 4 * [blocks]).requires_grad_(False)
    if blocks == 1:
        keys = net.load_state_dict(torch.load(backbone_network.BUNDLED_BACKBONE), strict=False)
        assert {key.partition('.')[0] for key in keys.missing_keys} == {'layer4', 'fc'}
    else:
        net(torch.randn(2, 3, 64, 64))
    return net.eval()


@pytest.fixture(scope='module')
def resnet18_file(tmp_path_factory):
    path = tmp_path_factory.mktemp('weights') / 'resnet18.pth'
    torch.save(resnet(2).state_dict(), path)
    return path


def block_means(x, size):
    rows = [torch.stack([each.mean((-2, -1)) for each in row.split(size, -1)], -1) for row in x.split(size, -2)]
    return torch.stack(rows, -2)


def reference(net, state, output, target, relation_weight, scale, gain, fidelity):
    """Return the loss of each sample of clips (B, T, 3, H, W), and the gradient of T's loss."""
    weights = [v.clone().requires_grad_() for k, v in state.items() if 'extractor' in k or 'classifier' in k]
    top, left = torch.randint(16, (2,), generator=torch.Generator().manual_seed(int(state['steps'])))
    (batch, frames), (height, width) = target.shape[:2], target.shape[-2:]
    x = torch.cat((target, output)).flatten(0, 1)[..., top : top + height - 16, left : left + width - 16]
    x = x.flip([dim for dim, offset in ((-2, top), (-1, left)) if offset >= 8])
    x = (x - torch.tensor([0.485, 0.456, 0.406]).view(3, 1, 1)) / torch.tensor([0.229, 0.224, 0.225]).view(3, 1, 1)
    stages = lambda x: net.bn1(net.conv1(x)).relu(), lambda x: net.layer1(net.maxpool(x)), net.layer2, net.layer3
    pairs = [(t, n) for t in range(frames) for n in (t - 1, t + 1) if 0 <= n < frames]
    loss = loss_t = 0
    for index, (stage, block, weight) in enumerate(zip(stages, (8, 4, 2, 1), (1.2, 1.6, 1.6, 1.6), strict=True)):
        x, head = stage(x), weights[6 * index : 6 * index + 6]
        first = F.leaky_relu(F.batch_norm(F.conv2d(x, head[0]), None, None, *head[1:3], training=True), 0.1)
        second = F.conv2d(first, head[3], None, 1 if index else 2, 1)
        second = block_means(F.leaky_relu(F.batch_norm(second, None, None, *head[4:], True), 0.1), min(block, 4))
        frozen = gain * weight * block_means(x, block) / x.chunk(2)[0].detach().square().mean().sqrt()
        maps = (frozen, 0.4 * block_means(first, block), 0.4 * second)
        total = sum(each.shape[1] for each in maps)
        real, fake = torch.cat([each * total / each.shape[1] for each in maps], 1).unflatten(0, (2, batch, frames))
        real = real.detach()
        loss = loss + scale / 4 * huber(fake, real).flatten(1).mean(1)
        for t, n in pairs:
            relation = huber(huber(fake[:, t], real[:, n]), huber(real[:, t], real[:, n]))
            loss = loss + relation_weight * scale / 4 * relation.flatten(1).mean(1) / len(pairs)
        logits = F.conv2d(maps[2] * total / second.shape[1], *weights[24 + 2 * index : 26 + 2 * index])
        real, fake = logits.chunk(2)
        loss_t = loss_t - (F.logsigmoid(real).mean() + F.logsigmoid(-fake).mean()) / 4
    loss = loss + fidelity * ((window_means((output - target) ** 2, 8) + 1e-6).sqrt() - 1e-3).flatten(1).mean(1)
    return loss, torch.cat([each.flatten() for each in torch.autograd.grad(loss_t, weights, retain_graph=True)])


@pytest.mark.parametrize(
    ('shape', 'steps', 'reduction', 'blocks'),
    [
        ((2, 1, 3, 48, 64), 0, 'mean', 1),
        ((2, 1, 3, 52, 60), 1, 'none', 1),
        ((2, 3, 3, 48, 44), 5000, 'mean', 1),
        ((2, 1, 3, 48, 64), 2, 'mean', 2),
    ],
)
@pytest.mark.parametrize(
    ('options', 'factors'),
    [({'recipe': 'backbone'}, (50, 1, 1.5)), ({'fidelity_weight': 0, 'alias_weight': 0}, (25, 3.5, 0))],
)
def test_loss_matches_the_reference(options, factors, shape, steps, reduction, blocks, resnet18_file):
    relation_weight = 100 if shape[1] > 1 else 0  # by default, the relation loss is too small to compare
    source = resnet18_file if blocks == 2 else 'bundled'
    criterion = seeded_loss(
        backbone=source, reduction=reduction, relation_weight=relation_weight, grid_weight=0, **options
    )
    criterion.steps.fill_(steps)
    output, target = pair(*shape)
    expected, gradient_of_t = reference(resnet(blocks), state_of(criterion), output, target, relation_weight, *factors)
    found = criterion(output, target)
    assert_near(found, expected if reduction == 'none' else expected.mean(), 1e-5)
    assert_near(*(torch.autograd.grad(each.mean(), output)[0] for each in (found, expected)), 1e-2)
    assert_near(criterion.exp_avg, 0.1 * gradient_of_t, 1e-2)


@pytest.mark.filterwarnings('ignore:.*ignores relation_weight')
def test_default_relation_loss_is_skipped_because_it_is_negligible():
    batch = blurred_pair(1, 4, 3, 64, 64)
    none, default, computed = (step(seeded_loss(relation_weight=each), *batch)['gradient'] for each in (0, 1, 1.001))
    assert torch.equal(default, none)
    assert 0 < (computed - none).norm() < 0.02 * none.norm()


def test_heads_learn_to_detect_blur_and_the_backbone_does_not_change():
    criterion, (output, target) = seeded_loss(lr=1e-2), blurred_pair(2, 1, 3, 48, 48)
    before = state_of(criterion.net_t.backbone)
    for _ in range(15):
        criterion(output, target)
    joint = criterion.net_t(target, output)
    assert (joint.real_logits.mean((0, 2, 3, 4)) > joint.fake_logits.mean((0, 2, 3, 4)) + 0.5).all()
    assert_same(state_of(criterion.net_t.backbone), before)


def test_network_has_the_methods_of_the_papers_network():
    net_t, (output, target) = seeded_loss().net_t, pair(2, 3, 3, 32, 48)
    features = net_t.extract(target, output)
    assert [each.shape[-2:] for each in features] == 4 * [(2, 3)]
    assert_near(net_t.classify(features[-1])[:, 0, 3:], net_t(target, output).fake_logits[:, 3].reshape(2, 3, 2, 3))


@pytest.mark.parametrize('level', [0.0, 0.5, 1.0])
def test_flat_batch_does_not_outweigh_a_textured_one(level):
    flat = torch.full((2, 3, 64, 64), level)
    found = step(seeded_loss(), flat + 0.004 * (pair(*flat.shape)[1] - 0.5), flat)['gradient']
    assert found.norm() < 3 * step(seeded_loss(), *blurred_pair(*flat.shape))['gradient'].norm()


def test_bundled_weights_are_small():
    assert backbone_network.BUNDLED_BACKBONE.stat().st_size < 4e6


def test_state_contains_the_backbone(resnet18_file, tmp_path):
    criterion, other = seeded_loss(backbone=resnet18_file), resnet(2)
    step(criterion, *pair())
    other.conv1.weight.mul_(2)
    torch.save({'state_dict': {f'module.{k}': v.half() for k, v in other.state_dict().items()}}, tmp_path / 'other.pth')
    resumed = LearnedPerceptualLoss(backbone=str(tmp_path / 'other.pth'))
    with pytest.warns(UserWarning, match='backbone argument'):
        resumed.load_state_dict(criterion.state_dict())
    assert_same(step(resumed, *pair()), step(criterion, *pair()))


@pytest.mark.parametrize('strict', [True, False])
def test_state_of_the_other_backbone_is_rejected(resnet18_file, strict):
    small, large = LearnedPerceptualLoss(), LearnedPerceptualLoss(backbone=resnet18_file)
    with pytest.raises(RuntimeError, match=r"backbone='resnet18'.*but.*backbone='bundled'"):
        small.load_state_dict(large.state_dict(), strict=strict)
    with pytest.raises(RuntimeError, match=r"backbone='bundled'.*but.*backbone='resnet18'"):
        large.load_state_dict(small.state_dict(), strict=strict)


@pytest.mark.parametrize('options', [{}, {'layers': [1, 2]}, {'excess_weight': 20, 'fidelity_weight': 3}])
def test_run_that_names_only_a_backbone_keeps_its_saved_recipe(resnet18_file, options):
    saved, resumed = (seeded_loss(backbone=resnet18_file, recipe=each, **options) for each in ('backbone', None))
    resumed.load_state_dict(state_of(saved))
    assert_same(step(resumed, *pair()), step(saved, *pair()))


def test_loss_for_other_channels_does_not_adopt_the_backbone():
    with pytest.raises(RuntimeError, match=r"'antialiased'.*but.*num_channels=4"):
        LearnedPerceptualLoss(num_channels=4).load_state_dict(LearnedPerceptualLoss().state_dict())


def test_file_without_a_resnet_18_is_rejected(tmp_path):
    weights = resnet(2).state_dict()
    torch.save(weights | {'layer1.0.conv1.weight': torch.zeros(64, 64, 1, 1)}, tmp_path / 'resnet50.pth')
    torch.save({'params': {'weight': torch.zeros(1)}}, tmp_path / 'net_g.pth')
    (tmp_path / 'page.pth').write_text('<html>')
    for name in ('resnet50.pth', 'net_g.pth', 'page.pth', 'resnet-18', ''):
        with pytest.raises(CheckpointError, match=f"{name}.*'resnet18'"):
            LearnedPerceptualLoss(backbone=tmp_path / name)


def test_download_is_verified_and_cached_under_the_name_of_the_model(resnet18_file, tmp_path, monkeypatch):
    content = pytest.importorskip('safetensors.torch').save(torch.load(resnet18_file))
    published = tmp_path / 'timm/resnet18.a1_in1k/resolve/0/model.safetensors'
    published.parent.mkdir(parents=True)
    published.write_bytes(content)
    monkeypatch.setattr(backbone_network, 'RESNET18_URL', published.as_uri())
    monkeypatch.setattr(torch.hub, 'get_dir', lambda: str(tmp_path / 'hub'))
    with pytest.raises(UserError, match='altered'):
        LearnedPerceptualLoss(backbone='resnet18')
    monkeypatch.setattr(backbone_network, 'RESNET18_SHA256', hashlib.sha256(content).hexdigest())
    expected = state_of(seeded_loss(backbone=resnet18_file))
    assert_same(state_of(seeded_loss(backbone='resnet18')), expected)
    published.unlink()
    assert_same(state_of(seeded_loss(backbone='resnet18')), expected)
    assert [each.name for each in (tmp_path / 'hub/checkpoints').iterdir()] == ['resnet18.a1_in1k.safetensors']


@pytest.mark.parametrize('argument', [{'radius': 1}, {'bn_statistics': 'per_sequence'}])
def test_network_warns_about_an_argument_for_sequences(argument):
    with pytest.warns(UserWarning, match='{}={!r}'.format(*next(iter(argument.items())))):
        seeded_loss().net_t(*pair(1, 3, 3, 20, 20), **argument)
