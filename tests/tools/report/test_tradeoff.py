import copy
import math

import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.report.tradeoff import Pair, describe_tradeoff, parse_pair

PSNR = {'label': 'PSNR', 'direction': 'higher', 'decimals': 2, 'unit': 'dB'}
SSIM = {'label': 'SSIM', 'direction': 'higher', 'decimals': 4, 'unit': ''}
LPIPS = {'label': 'LPIPS', 'direction': 'lower', 'decimals': 3, 'unit': ''}
TOF = {'label': 'tOF', 'direction': 'lower', 'decimals': 3, 'unit': ''}
GRID = {'label': 'grid', 'direction': 'lower', 'decimals': 3, 'unit': '%'}
OWN = {'label': 'Custom', 'direction': 'lower', 'decimals': 1, 'unit': ''}


def make(metrics, **means):
    return {'metrics': metrics, 'methods': {name: {'mean': mean} for name, mean in means.items()}}


EVALUATION = make(
    {'lpips': LPIPS, 'psnr': PSNR, 'ssim': SSIM, 'tof': TOF},
    old={'lpips': 0.4, 'psnr': 21.294, 'ssim': 0.6, 'tof': 0.25},
    new={'lpips': 0.3, 'psnr': 20.466, 'ssim': 0.57, 'tof': 0.2504},
)


def test_summary_lists_improvements_before_regressions():
    assert describe_tradeoff(EVALUATION, Pair('new', 'old')) == (
        'new vs. old: better in perceptual quality (LPIPS 0.400 → 0.300, -25.0%), '
        'worse in pixel fidelity (PSNR 21.29 → 20.47 dB; SSIM 0.6000 → 0.5700, -5.0%).'
    )


def test_category_is_mixed_when_metrics_disagree():
    other = make({'psnr': PSNR, 'ssim': SSIM}, old={'psnr': 27.4, 'ssim': 0.8574}, new={'psnr': 27.59, 'ssim': 0.8565})
    summary = describe_tradeoff(other, Pair('new', 'old'))
    assert 'mixed' in summary
    assert 'better' not in summary
    assert 'worse' not in summary
    assert '(PSNR 27.40 → 27.59 dB; SSIM 0.8574 → 0.8565, -0.1%)' in summary


def test_summary_omits_unchanged_metrics():
    assert 'tOF' not in describe_tradeoff(EVALUATION, Pair('new', 'old'))
    equal = copy.deepcopy(EVALUATION)
    equal['methods']['new'] = equal['methods']['old']
    assert 'equal' in describe_tradeoff(equal, Pair('new', 'old'))


@pytest.mark.parametrize(('old', 'new', 'is_listed'), [(-1.4, -0.9, False), (-1.4, 0.1, True), (2.0, -0.1, True)])
def test_summary_omits_grid_metric_when_no_artifacts_are_present(old, new, is_listed):
    found = describe_tradeoff(make({'grid': GRID}, old={'grid': old}, new={'grid': new}), Pair('new', 'old'))
    assert ('grid' in found) is is_listed
    assert 'Custom' in describe_tradeoff(make({'own': OWN}, old={'own': old}, new={'own': new}), Pair('new', 'old'))


@pytest.mark.parametrize(('old', 'new'), [(math.inf, 30.0), (-1.0, 2.0), (0.0, 2.0)])
def test_summary_omits_percentage_when_baseline_is_inf_or_non_positive(old, new):
    found = describe_tradeoff(make({'own': OWN}, old={'own': old}, new={'own': new}), Pair('new', 'old'))
    assert '%' not in found
    assert 'Custom' in found


@pytest.mark.parametrize(
    ('text', 'pair'), [('new:old', ('new', 'old')), (' new : old', ('new', 'old')), ('a:b:old', ('a:b', 'old'))]
)
def test_method_names_in_pair_may_contain_colons(text, pair):
    assert parse_pair(text, make({}, old={}, new={}, **{'a:b': {}})) == pair


@pytest.mark.parametrize('text', ['new', 'new:', 'new:new', 'new:older', ''])
def test_invalid_method_pair_is_rejected(text):
    with pytest.raises(InvalidValueError, match=f'METHOD:REFERENCE.*{text!r}.*old, new'):
        parse_pair(text, make({}, old={}, new={}))
