"""Tests of the adversarial losses against BasicSR's GANLoss and manually computed values."""

import math

import pytest
import torch
from basicsr.losses.gan_loss import GANLoss

from dlvr_plugin.losses import discriminator_lead, discriminator_loss, generator_loss, sequence_loss


def logits(seed, *shape):
    return 2 * torch.randn(*shape, generator=torch.Generator().manual_seed(seed), dtype=torch.float64)


@pytest.fixture
def real():
    return logits(0, 2, 1, 3, 4, 4).requires_grad_()


@pytest.fixture
def fake():
    return logits(1, 4, 1, 3, 2, 2).requires_grad_()


@pytest.mark.parametrize('gan_type', ['vanilla', 'lsgan'])
def test_adversarial_losses_match_basicsr_gan_loss(gan_type, real, fake):
    reference = GANLoss(gan_type)
    loss = discriminator_loss(real, fake, gan_type)
    torch.testing.assert_close(loss.real, reference(real, True, is_disc=True))
    torch.testing.assert_close(loss.fake, reference(fake, False, is_disc=True))
    torch.testing.assert_close(generator_loss(real, fake, gan_type), reference(fake, True))


def test_relativistic_losses_match_esrgan(real, fake):
    """The values match BasicSR's ``ESRGANModel``, but the discriminator's gradient also flows through the means."""
    reference = GANLoss('vanilla')
    loss = discriminator_loss(real, fake, 'relativistic')
    torch.testing.assert_close(loss.real, reference(real - fake.mean(), True, is_disc=True) * 0.5)
    torch.testing.assert_close(loss.fake, reference(fake - real.mean(), False, is_disc=True) * 0.5)
    expected = (reference(real - fake.mean(), False) + reference(fake - real.mean(), True)) / 2
    torch.testing.assert_close(generator_loss(real, fake, 'relativistic'), expected)
    shifted = discriminator_loss(real + 3, fake + 3, 'relativistic')  # a common offset has no effect
    torch.testing.assert_close(shifted.total, loss.total)
    loss.total.backward()
    assert float(real.grad.sum() + fake.grad.sum()) == pytest.approx(0, abs=1e-12)
    assert float(real.grad.sum()) < -1e-3


@pytest.mark.parametrize('gan_type', ['vanilla', 'lsgan', 'relativistic'])
def test_generator_loss_does_not_backpropagate_to_real_logits(gan_type, real, fake):
    generator_loss(real, fake, gan_type).backward()
    assert real.grad is None
    assert fake.grad.abs().sum() > 0


@pytest.mark.parametrize(
    ('gan_type', 'acc_real', 'acc_fake'),
    [('vanilla', 2 / 4, 1 / 4), ('lsgan', 1 / 4, 3 / 4), ('relativistic', 1 / 4, 3 / 4)],
)
def test_discriminator_accuracies_match_expected_values(gan_type, acc_real, acc_fake):
    """The thresholds are 0 (vanilla), 0.5 (lsgan), and the other class's mean (relativistic: fake 0.3, real 0.25)."""
    real, fake = torch.tensor([-1.0, 0.2, 2.2, -0.4]), torch.tensor([-1.0, 0.1, 0.2, 1.9])
    loss = discriminator_loss(real, fake, gan_type)
    assert (float(loss.acc_real), float(loss.acc_fake)) == (acc_real, acc_fake)


def test_discriminator_margin_matches_expected_values(real, fake):
    assert float(discriminator_lead(real, real, 'vanilla')) == 0
    one, other = torch.tensor([2.0, 0.0]), torch.tensor([-1.0])
    expected = (-math.log1p(math.exp(-2)) - math.log(2)) / 2 + math.log1p(math.exp(1))
    assert float(discriminator_lead(one, other, 'vanilla')) == pytest.approx(expected)
    relative = -math.log1p(math.exp(-3)) / 2 - math.log1p(math.exp(-1)) / 2 + math.log1p(math.exp(2))
    assert float(discriminator_lead(one, other, 'relativistic')) == pytest.approx(relative)
    assert float(discriminator_lead(one + 5, other + 5, 'relativistic')) == pytest.approx(relative)
    assert not discriminator_lead(real, fake, 'vanilla').requires_grad
    loss = sequence_loss(real, fake)
    torch.testing.assert_close(
        discriminator_lead(real, fake, 'vanilla'), generator_loss(real, fake, 'vanilla') - loss.real
    )
    with pytest.raises(ValueError, match='lsgan'):
        discriminator_lead(real, fake, 'lsgan')
