import math

import torch

from dlvr_plugin.losses import sequence_loss


def test_sequence_loss_matches_expected_values():
    # Two patches each: log(1 + e^-x) for real, log(1 + e^x) for fake.
    real, fake = torch.tensor([0.0, math.log(3.0)]), torch.tensor([-math.log(3.0), math.log(3.0)])
    loss = sequence_loss(real, fake)
    torch.testing.assert_close(loss.real, torch.tensor((math.log(2) + math.log(4 / 3)) / 2))
    torch.testing.assert_close(loss.fake, torch.tensor((math.log(4 / 3) + math.log(4)) / 2))
    assert (float(loss.acc_real), float(loss.acc_fake)) == (0.5, 0.5)  # a logit of 0 counts as incorrect
