"""A custom metric can have a setting named crop with a meaning of its own."""

from dataclasses import replace

from dlvr_plugin.metrics import METRICS
from dlvr_plugin.runs.evaluation.measuring import _settings


def test_crop_without_a_border_is_passed_unchanged():
    spec = replace(METRICS['tof'], settings={'crop': 'tof_crop'}, function=lambda img, img2, crop='none': 0.0)
    assert _settings(spec, {'crop': 'tecogan'}) == {'crop': 'tecogan'}
