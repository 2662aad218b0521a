"""The JSON Schema for editors agrees with the option validation."""

import json
from copy import deepcopy

import jsonschema
import pytest

from dlvr_plugin.core.typed_values import json_schema_of
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.helpers import OPTION_FILES, REPOSITORY
from tests.warm_python import run_python

OPTIONS = REPOSITORY / 'options'


@pytest.fixture(scope='module')
def validator():
    schema = json.loads((OPTIONS / 'schema.json').read_text())
    jsonschema.Draft202012Validator.check_schema(schema)
    return jsonschema.Draft202012Validator(schema)


def test_committed_schema_is_up_to_date():
    """The command runs in a separate process, because other tests register additional networks."""
    command = ['-m', 'dlvr_plugin.cli', 'options', 'schema', '--out', '-']
    printed = run_python(command).stdout
    assert printed == (OPTIONS / 'schema.json').read_text(), (
        'Regenerate it: dlvr options schema --out options/schema.json'
    )


@pytest.mark.parametrize('path', OPTION_FILES, ids=lambda path: path.stem)
def test_option_files_are_valid_and_reference_the_schema(validator, path):
    assert [error.message for error in validator.iter_errors(read_file(path).value)] == []
    first = path.read_text().split('\n')[0]
    assert first.startswith('# yaml-language-server: $schema=')
    assert (path.parent / first.partition('=')[2]).resolve() == OPTIONS / 'schema.json'


def sections_of(opt):
    """Yield every section except ``metrics``, whose keys are chosen by the user."""
    yield opt
    for name, value in opt.items():
        if isinstance(value, dict):
            yield from value.values() if name == 'metrics' else sections_of(value)


def test_json_schema_rejects_misspelled_keys(validator):
    number = 0
    for path in (OPTIONS / 'demo/2_discriminative_space.yml', OPTION_FILES[-1], OPTION_FILES[3]):
        original = read_file(path).value
        for index, section in enumerate(sections_of(original)):
            for key in section:
                changed = deepcopy(original)
                section = list(sections_of(changed))[index]
                section[key + key[-1]] = section.pop(key)
                assert not validator.is_valid(changed), (path.name, key)
                number += 1
    assert number > 150


VALUES = [
    ('train.optim_g.lr', '1e-4', False),
    ('train.optim_g.type', 'SGD', False),
    ('train.optim_g.type', 'AdamW', True),
    ('train.optim_g.betas', [0.9], False),
    ('train.total_iter', 5e2, True),
    ('train.total_iter', 0, False),
    ('train.pixel_opt.type', 'L1Loss', False),  # L1Loss has no delta
    ('train.compile', ['net_g'], True),
    ('train.amp', None, True),
    ('train.amp', 'fp8', False),
    ('train.tsa_iter', 5, True),
    ('train.flow_lr_mul', 0.5, False),
    ('datasets.train.type', 'REDSDataset', False),
    ('datasets.train.degradation', {'type': 'BD', 'sigma': 1.2}, True),
    ('datasets.train.degradation', {'type': 'BD', 'sgima': 1.2}, False),
    ('datasets.train.io_backend.type', 'disc', False),
    ('network_g.num_feat', 'many', False),
    ('network_g.type', 'EDSR', False),
    ('num_gpu', 'all', False),
    ('host_model', 'SRModell', False),
    ('model_type', 'EDVRModel', False),  # EDVRModel uses neither network_t nor host_model
    ('logger.keep_last', 3, True),
]


@pytest.mark.parametrize(('key', 'value', 'is_valid'), VALUES)
def test_schema_agrees_with_option_validation(validator, key, value, is_valid):
    opt = read_file(OPTIONS / 'demo/2_discriminative_space.yml').value
    section = opt
    *sections, name = key.split('.')
    for each in sections:
        section = section[each]
    section[name] = value
    if 'degradation' in key:
        del section['dataroot_lq']
    assert validator.is_valid(opt) == is_valid
    assert (find_problems(opt, is_train=True)[1] == []) == is_valid


@pytest.mark.parametrize('key', ['name', 'train', 'logger', 'network_t'])
def test_json_schema_rejects_missing_required_keys(validator, key):
    opt = read_file(OPTIONS / 'demo/2_discriminative_space.yml').value
    del opt[key]
    assert not validator.is_valid(opt)


def test_changing_a_returned_schema_does_not_affect_later_calls():
    json_schema_of(list[int])['items'].clear()
    assert json_schema_of(list[int]) == {'type': 'array', 'items': {'type': 'integer'}}
