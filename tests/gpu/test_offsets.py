"""On a GPU, large offsets are reported late, but not lost."""

from unittest.mock import patch

import pytest
import torch

from dlvr_plugin.basicsr_integration.patches import numerics


def reported_offsets():
    layer, reported = torch.nn.Identity(), []
    with patch.object(numerics, 'warn_of_large_offset', reported.append):
        for call in range(201):
            numerics._check_offsets(layer, torch.full((2, 18, 2, 2), -500.0 if call == 7 else 1.0).to('cuda'))
    return reported


@pytest.mark.extended
def test_training_reads_the_largest_offset_every_100_calls(on_gpu):
    assert on_gpu(reported_offsets) == [1, 500, 1]
