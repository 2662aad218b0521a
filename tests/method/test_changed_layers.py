"""``LossNetT`` behaves like a network of ``nn.Conv3d`` and ``nn.BatchNorm3d``, whatever is done to its layers."""

import pytest
import torch
from torch import nn
from torch.nn.utils import parametrizations

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import ContentMatchingLoss, DiscriminativeSpaceLoss, sequence_loss


def convolutions(net):
    return [each for each in net.modules() if isinstance(each, nn.Conv3d)]


def replace_in(block, name, layer):
    return lambda net: setattr(net.extractor[block], name, layer())


def halve_gradient(module, grad_input, grad_output):
    return tuple(each / 2 for each in grad_input)


CHANGES = {
    'none': lambda net: None,
    'spectral_norm': lambda net: list(map(nn.utils.spectral_norm, convolutions(net))),
    'parametrization': lambda net: list(map(parametrizations.spectral_norm, convolutions(net))),
    'forward hooks': lambda net: [
        each.register_forward_hook(
            lambda _, __, result: result * torch.arange(1, 1 + result.shape[1]).view(-1, 1, 1, 1)
        )
        for each in (net.extractor[0].conv, net.extractor[1].norm, *net.classifier, net.classifier)
    ],
    'pre-hook': lambda net: net.classifier[1].register_forward_pre_hook(lambda _, inputs: inputs[0].flip(2)),
    'backward hook': lambda net: net.extractor[1].conv.register_full_backward_hook(halve_gradient),
    'own forward': lambda net: setattr(
        norm := net.extractor[1].norm, 'forward', lambda x: type(norm).forward(norm, -x)
    ),
    'bias': replace_in(1, 'conv', lambda: nn.Conv3d(4, 4, (1, 3, 3), (1, 2, 2), (0, 1, 1))),
    'dilation': replace_in(1, 'conv', lambda: nn.Conv3d(4, 4, (1, 3, 3), (1, 2, 2), (0, 2, 2), (1, 2, 2), groups=2)),
    'reflection': lambda net: [setattr(each, 'padding_mode', 'reflect') for each in convolutions(net)],
    'temporal kernel': replace_in(1, 'conv', lambda: nn.Conv3d(4, 4, 3, (1, 2, 2), 1)),
    'group norm': replace_in(0, 'norm', lambda: nn.GroupNorm(2, 4)),
    'no norm': replace_in(0, 'norm', nn.Identity),
    'another block': lambda net: net.extractor.append(nn.Sequential(nn.Conv3d(4, 4, 3, padding=1), nn.Tanh())),
    'in-place activation': lambda net: net.classifier.__setitem__(0, nn.LeakyReLU(0.1, inplace=True)),
    'plain convolution': lambda net: net.classifier.__setitem__(1, nn.Conv3d(4, 4, 3, (1, 2, 2), 1)),
    'longer classifier': lambda net: net.classifier.insert(2, nn.GroupNorm(2, 4)),
    'another classifier': lambda net: setattr(net, 'classifier', nn.Conv3d(4, 1, 3, padding=1)),
}


def changed_network(change, *, is_reference=False):
    """Return T in float64. In the reference, the classifier's first convolution is PyTorch's own class."""
    torch.manual_seed(0)
    net = LossNetT(num_feat=(4, 4), num_feat_classifier=4).double()
    if is_reference:
        net.classifier[1].__class__ = nn.Conv3d
    CHANGES[change](net)
    return net.double()


def call_each_layer(net, sequences):
    features, x = [], sequences.transpose(1, 2)
    for index, block in enumerate(net.extractor):
        if isinstance(block, nn.Sequential):
            x = block(x)
        else:
            x = block.norm(block.conv(nn.functional.leaky_relu(x, 0.1) if index else x))
        features.append(x)
    return features


@pytest.mark.parametrize(('statistics', 'is_training'), [('per_sequence', True), ('joint', False)])
@pytest.mark.parametrize('change', CHANGES)
def test_features_logits_and_gradients_equal_those_of_calling_each_layer(change, statistics, is_training):
    net, plain = (changed_network(change, is_reference=each).train(is_training) for each in (False, True))
    gt, output = torch.rand(2, 3, 3, 16, 16).double(), torch.rand(2, 1, 3, 16, 16).double().requires_grad_()
    joint = net(gt, output, bn_statistics=statistics)
    real, fake = (call_each_layer(plain, each) for each in (gt, torch.cat((gt[:, :1], output, gt[:, 2:]), 1)))
    logits = plain.classifier(torch.cat((real[-1], fake[-1]))).chunk(2)
    torch.testing.assert_close(joint.gt_features, tuple(each.transpose(1, 2) for each in real))
    torch.testing.assert_close(joint.gen_features, tuple(each.transpose(1, 2)[:, 1:2] for each in fake))
    torch.testing.assert_close(joint[2:], logits)
    found, expected = (
        torch.autograd.grad(sequence_loss(*pair).total, [output, *each.parameters()])
        for pair, each in ((joint[2:], net), (logits, plain))
    )
    torch.testing.assert_close(found, expected)


def test_block_takes_and_returns_the_layout_of_conv3d():
    net, clip = changed_network('none'), torch.rand(2, 3, 3, 16, 16).double()
    expected = net.extract(clip)
    net.extractor[0] = nn.Sequential(net.extractor[0], nn.Dropout3d(0))
    torch.testing.assert_close(net.extract(clip), expected)


def test_joint_statistics_of_the_fast_path_equal_batch_norm_over_all_frames():
    net, gt, output = changed_network('none'), *torch.rand(2, 4, 3, 16, 16).double().split((3, 1), 1)
    joint, expected = net(gt, output), call_each_layer(net, torch.cat((gt, output), 1))
    for *found, wanted in zip(joint.gt_features, joint.gen_features, expected, strict=True):
        torch.testing.assert_close(torch.cat(found, 1), wanted.transpose(1, 2))


def test_unchanged_layers_take_the_fast_path_unless_a_global_hook_watches_them(monkeypatch):
    net, clips, called = changed_network('none'), torch.rand(2, 1, 3, 3, 16, 16).double(), []
    convolve = nn.functional.conv3d
    monkeypatch.setattr(
        nn.functional, 'conv3d', lambda x, weight, *rest: called.append(weight) or convolve(x, weight, *rest)
    )
    net(*clips)
    assert [each is net.classifier[3].weight for each in called] == [True]
    with nn.modules.module.register_module_forward_hook(lambda module, *_: called.append(module)):
        net(*clips)
    assert {id(each) for each in convolutions(net)} <= set(map(id, called))


def test_overridden_classify_gives_the_logits():
    class Doubled(LossNetT):
        def classify(self, deepest):
            return 2 * super().classify(deepest)

    net, clips = changed_network('none'), torch.rand(2, 1, 3, 3, 16, 16).double()
    expected = 2 * net(*clips).fake_logits
    net.__class__ = Doubled
    torch.testing.assert_close(net(*clips).fake_logits, expected)


@pytest.mark.parametrize('kind', [ContentMatchingLoss, DiscriminativeSpaceLoss])
@pytest.mark.parametrize('change', ['group norm', 'temporal kernel', 'another block'])
def test_frozen_t_that_mixes_frames_gives_no_loss_for_the_ground_truth(kind, change, tmp_path, monkeypatch):
    torch.save({'params': changed_network(change).state_dict()}, tmp_path / 't.pth')
    monkeypatch.setattr('dlvr_plugin.losses.loss_network_file.LossNetT', lambda: changed_network(change))
    loss, gt = kind(path=str(tmp_path / 't.pth')), torch.rand(2, 3, 3, 32, 32).double()
    assert loss(gt[:, 1], gt) == 0 < loss(gt[:, 0], gt)
    assert len(loss.matching.layers) == len(loss.net_t.extractor)


def test_t_that_mixes_frames_rejects_frames_without_a_window():
    with pytest.raises(InvalidValueError, match='mixes frames.*edge_frames'):
        changed_network('group norm')(*torch.rand(2, 1, 3, 3, 16, 16).double(), fake='mixed')
