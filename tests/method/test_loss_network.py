import pytest
import torch
from torch import nn

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.method import reference
from dlvr_plugin.method.paper.loss_network import fake_windows, windows


@pytest.mark.parametrize('num_frame', [1, 3, 5])
@pytest.mark.parametrize('training', [True, False])
def test_loss_network_matches_conv3d_reference(num_frame, training):
    net = LossNetT()
    plain = reference.LossNetwork()
    plain.load_state_dict(net.state_dict())
    for module in (net, plain):  # give both networks the same non-initial running statistics
        module.train()
    warm_up = torch.rand(2, num_frame, 3, 64, 64)
    net.extract(warm_up)
    plain.extract(warm_up)
    net.train(training)
    plain.train(training)

    clip = torch.rand(2, num_frame, 3, 64, 96)
    ours, theirs = clip.clone().requires_grad_(), clip.clone().requires_grad_()
    features = net.extract(clip=ours)
    logits = net.classify(features[-1])
    plain_features = plain.extract(theirs)
    plain_logits = plain.classifier(plain_features[-1])
    assert len(features) == 4
    for feature, plain_feature in zip(features, plain_features, strict=True):
        torch.testing.assert_close(feature, plain_feature.transpose(1, 2), atol=1e-5, rtol=1e-5)
    torch.testing.assert_close(logits, plain_logits, atol=1e-5, rtol=1e-5)

    (logits.square().mean() + sum(f.square().mean() for f in features)).backward()
    (plain_logits.square().mean() + sum(f.square().mean() for f in plain_features)).backward()
    torch.testing.assert_close(ours.grad, theirs.grad, atol=1e-5, rtol=1e-4)
    for block, plain_block in zip(net.extractor, plain.extractor, strict=True):
        torch.testing.assert_close(block.conv.weight.grad, plain_block.conv.weight.grad, atol=1e-5, rtol=1e-4)
        torch.testing.assert_close(block.norm.weight.grad, plain_block.norm.weight.grad, atol=1e-5, rtol=1e-4)
        torch.testing.assert_close(block.norm.running_mean, plain_block.norm.running_mean, atol=1e-5, rtol=1e-5)
        torch.testing.assert_close(block.norm.running_var, plain_block.norm.running_var, atol=1e-5, rtol=1e-5)
    for ours_p, theirs_p in zip(net.classifier.parameters(), plain.classifier.parameters(), strict=True):
        torch.testing.assert_close(ours_p.grad, theirs_p.grad, atol=1e-5, rtol=1e-4)


def test_default_loss_network_has_expected_parameter_count():
    assert sum(parameter.numel() for parameter in LossNetT().parameters()) == 5_099_073


def seeded_weights(**arguments):
    torch.manual_seed(3)
    return LossNetT(num_feat=(8, 8), num_feat_classifier=4, **arguments).state_dict()


def test_color_init_scale_of_one_keeps_the_initialization_of_pytorch():
    torch.manual_seed(3)
    expected = nn.Conv3d(3, 8, (1, 7, 7), bias=False).weight
    assert torch.equal(seeded_weights(color_init_scale=1)['extractor.0.conv.weight'], expected)


@pytest.mark.parametrize('factor', [0, 0.2, 2])
def test_color_init_scale_changes_only_the_color_differences_of_the_first_filters(factor):
    default, scaled = seeded_weights(color_init_scale=1), seeded_weights(color_init_scale=factor)
    (red, green, blue), found = (each.pop('extractor.0.conv.weight').unbind(1) for each in (default, scaled))
    torch.testing.assert_close(sum(found), red + green + blue)
    torch.testing.assert_close(found[0] - found[1], factor * (red - green))
    torch.testing.assert_close(found[2] - found[1], factor * (blue - green))
    torch.testing.assert_close(scaled, default, atol=0, rtol=0)


def test_default_color_init_scale_is_that_of_the_option_files():
    torch.testing.assert_close(seeded_weights(), seeded_weights(color_init_scale=0.2), atol=0, rtol=0)


def test_color_init_scale_has_no_effect_on_one_channel():
    torch.testing.assert_close(seeded_weights(num_in_ch=1, color_init_scale=0), seeded_weights(num_in_ch=1))


@pytest.mark.parametrize('factor', [-0.1, float('nan'), float('inf')])
def test_invalid_color_init_scale_is_rejected(factor):
    with pytest.raises(ValueError, match='color_init_scale'):
        LossNetT(color_init_scale=factor)


def test_real_and_fake_sequences_contain_expected_frames():
    clip = torch.arange(5.0).view(1, 5, 1)
    generated = torch.tensor([[[10.0], [20.0], [30.0]]])
    assert windows(clip, 1).squeeze(-1).tolist() == [[0, 1, 2], [1, 2, 3], [2, 3, 4]]
    assert fake_windows(clip, generated, 1).squeeze(-1).tolist() == [[0, 10, 2], [1, 20, 3], [2, 30, 4]]
    assert fake_windows(clip, clip + 50, 1).squeeze(-1).tolist() == [[50, 51, 52], [51, 52, 53], [52, 53, 54]]
    assert windows(clip, 0).shape == (5, 1, 1)


@pytest.mark.parametrize('all_generated', [False, True])
def test_forward_matches_per_window_classification(all_generated):
    net = LossNetT()
    gt, gen = torch.rand(2, 3, 3, 64, 64), torch.rand(2, 3 if all_generated else 1, 3, 64, 64)
    joint = net(gt, gen)
    f = net.extract(torch.cat((gt, gen), dim=1))[-1]  # the same batch statistics
    fake = f[:, 3:] if all_generated else torch.stack((f[:, 0], f[:, 3], f[:, 2]), dim=1)
    torch.testing.assert_close(joint.real_logits, net.classify(f[:, :3]))
    torch.testing.assert_close(joint.fake_logits, net.classify(fake))


def test_boundary_frames_contribute_to_features_and_batch_norm():
    net = LossNetT()
    gt, gen = torch.rand(2, 4, 3, 64, 64), torch.rand(2, 4, 3, 64, 64)
    joint = net(gt, gen, fake='mixed')
    f = net.extract(torch.cat((gt, gen), dim=1))
    torch.testing.assert_close(joint.gen_features, tuple(layer[:, 4:] for layer in f))
    true, generated = f[-1][:, :4], f[-1][:, 4:]
    windows_of_t = [torch.stack((true[:, t - 1], generated[:, t], true[:, t + 1]), dim=1) for t in (1, 2)]
    fake = torch.stack(windows_of_t, dim=1).flatten(0, 1)  # (B, S, ...) -> (B*S, ...)
    torch.testing.assert_close(joint.fake_logits, net.classify(fake))
    with pytest.raises(ValueError, match='per_sequence.* 2 of the 4'):
        net(gt, gen, fake='mixed', bn_statistics='per_sequence')


def test_per_sequence_batch_norm_matches_separate_forward_passes():
    net = LossNetT()
    gt, gen = torch.rand(2, 3, 3, 64, 64), torch.rand(2, 1, 3, 64, 64)
    apart = net(gt, gen, bn_statistics='per_sequence')
    fake = net.extract(torch.stack((gt[:, 0], gen[:, 0], gt[:, 2]), dim=1))
    torch.testing.assert_close(apart.real_logits, net.classify(net.extract(gt)[-1]))
    torch.testing.assert_close(apart.fake_logits, net.classify(fake[-1]))
    torch.testing.assert_close(apart.gen_features[1], fake[1][:, 1:2])
    joint = net(gt, gen)
    assert not torch.allclose(joint.real_logits, apart.real_logits, atol=1e-4)


def test_bn_statistics_has_no_effect_with_frozen_batch_norm():
    net = LossNetT(norm='frozen').train()
    gt, gen = torch.rand(1, 5, 3, 64, 64), torch.rand(1, 3, 3, 64, 64)
    joint, apart = net(gt, gen), net(gt, gen, bn_statistics='per_sequence')
    torch.testing.assert_close(joint.real_logits, apart.real_logits)
    torch.testing.assert_close(joint.fake_logits, apart.fake_logits)
    assert int(net.state_dict()['extractor.0.norm.num_batches_tracked']) == 0


@pytest.mark.parametrize(
    ('clip', 'message'),
    [
        (torch.rand(2, 3, 64, 64), r'got 4 dimensions'),
        (torch.rand(2, 3, 1, 64, 64), '3 channels, got 1'),
        (torch.rand(2, 3, 3, 15, 64), '16x16.*got 15x64'),
    ],
)
def test_invalid_clips_are_rejected(clip, message):
    with pytest.raises(ValueError, match=message):
        LossNetT().extract(clip)


def test_classifier_rejects_feature_maps_smaller_than_2x2():
    net = LossNetT()
    with pytest.raises(ValueError, match='2x2.*got 1x1'):
        net.classify(net.extract(torch.rand(2, 3, 3, 16, 16))[-1])


def test_incompatible_frame_counts_are_rejected():
    with pytest.raises(ValueError, match='generated frames.*got 2'):
        LossNetT()(torch.rand(1, 3, 3, 64, 64), torch.rand(1, 2, 3, 64, 64))
    with pytest.raises(ValueError, match="fake='generated', got 1"):
        LossNetT()(torch.rand(1, 3, 3, 64, 64), torch.rand(1, 1, 3, 64, 64), fake='generated')
    with pytest.raises(ValueError, match="fake must be .*got 'new'"):
        LossNetT()(torch.rand(1, 3, 3, 64, 64), torch.rand(1, 3, 3, 64, 64), fake='new')


def test_unsupported_norm_is_rejected():
    with pytest.raises(ValueError, match='norm must be .*instance'):
        LossNetT(norm='instance')
    with pytest.raises(ValueError, match='sync.*GPU'):
        LossNetT(norm='sync').extract(torch.rand(1, 1, 3, 64, 64))
