"""Tests for interpolating checkpoints that are stored in different precisions."""

import io

import pytest
import torch

from dlvr_plugin.tools.conversion.weight_files import blend


@pytest.mark.parametrize(
    'dtypes', [(torch.half, torch.float), (torch.float, torch.half), (torch.bfloat16, torch.half)], ids=str
)
def test_checkpoints_of_different_precisions_are_blended_in_float32(tmp_path, dtypes):
    for name, value, dtype in zip('ab', (1, 3), dtypes, strict=True):
        torch.save({'params': {'weight': torch.full((2,), value, dtype=dtype)}}, tmp_path / f'{name}.pth')
    blended = torch.load(io.BytesIO(blend(tmp_path / 'a.pth', tmp_path / 'b.pth', 0.25)), weights_only=True)
    torch.testing.assert_close(blended['params']['weight'], torch.tensor([1.5, 1.5]))
