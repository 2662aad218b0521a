from dataclasses import replace

import pytest

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.rejection import reject


@pytest.mark.parametrize('allowed', [None, [], ['unused_loss'], 3])
def test_a_mistake_stops_the_run_and_names_its_opt_out(allowed):
    with pytest.raises(CheckpointError, match=r'No weights\..* allow: \[random_weights\]'):
        reject({'allow': allowed}, 'random_weights', 'No weights.', error=CheckpointError)


def test_allow_an_uncertain_finding_and_a_run_without_the_plugin_continue():
    reject({'allow': ['unused_loss', 'random_weights']}, 'random_weights', 'No weights.')
    reject({}, 'random_weights', 'No weights.', is_certain=False)
    with replace(capabilities_of({}), uses_plugin=False).in_effect():
        reject({}, 'random_weights', 'No weights.')
    with pytest.raises(InvalidValueError):
        reject({}, 'random_weights', 'No weights.')
