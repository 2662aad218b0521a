"""Type checks for values, schemas derived from signatures, and the options of each model."""

import dataclasses
import datetime
import inspect
import re
from collections.abc import Sequence
from copy import deepcopy
from typing import Annotated as Limited
from typing import Literal

import pytest
import torch
from basicsr.utils.registry import ARCH_REGISTRY, DATASET_REGISTRY, MODEL_REGISTRY

from dlvr_plugin.core.declarations import NOT_EMPTY, FieldsOf, FolderName, NoOption, Range
from dlvr_plugin.core.typed_values import check_type, json_schema_of, words_for
from dlvr_plugin.ops.muon import Muon
from dlvr_plugin.options.registered import optimizers
from dlvr_plugin.options.sections import TEXT, Option, section_of
from dlvr_plugin.options.yaml_reader import Problem, read_file
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.helpers import REPOSITORY

DISCRIMINATIVE_SPACE = REPOSITORY / 'options/train/EDVR/train_EDVR_M_x4_SR_REDS_DiscriminativeSpace.yml'
PRETRAIN = REPOSITORY / 'options/train/EDVR/pretrain_EDVR_M_x4_SR_REDS.yml'


@pytest.mark.parametrize(
    ('annotation', 'value', 'pattern'),
    [
        (float, '1e-4', "a number, got '1e-4'.* 1.0e-4 or !!float 1e-4"),
        (float, '5E3', r"a number, got '5E3'.* 5.0e\+3 or !!float 5E3"),
        (float, '0.5', "a number, got '0.5'.*quotes"),
        (float, None, 'a number, got ~'),
        (bool, 'on', "true or false, got 'on'"),
        (str, 7, 'a string, got 7.*quotes'),
        (str, datetime.date(2024, 1, 2), 'a string, got 2024-01-02.*quotes'),
        (TEXT, '', "string, got ''"),
        (Literal['mean', 'sum'], 'maen', "mean, sum, got 'maen'.*Did you mean mean"),
        (tuple[float, float], [1], r'list of 2.*got \[1\]'),
        (float | None, 'None', "a number or ~, got 'None'.*~"),
        (int | Literal['auto'], 'atuo', "auto, got 'atuo'.*Did you mean auto"),
        (int, 10**400, '400 digits.*too large'),
        (FolderName, '../x', 'separator.*/'),
    ],
)
def test_invalid_values_are_rejected_with_a_hint(annotation, value, pattern):
    problems: list[Problem] = []
    Option(annotation).check(value, ('key',), problems)
    assert [problem.key for problem in problems] == [('key',)]
    assert re.search(pattern, problems[0].message)


def test_values_are_converted_to_the_declared_type():
    assert [type(each) for each in check_type([5e3, 2], Sequence[int])] == [int, int]
    assert type(check_type(1e5, int | None)) is int
    assert type(check_type(1.0, bool | int)) is int
    assert type(check_type(1, float)) is float


def test_invalid_list_entry_is_reported_with_its_index():
    problems: list[Problem] = []
    Option(Sequence[float]).check([1, '1e-3'], ('betas',), problems)
    assert [problem.key for problem in problems] == [('betas', 1)]


class Documented:
    """A class that is documented in BasicSR's style.

    Args:
        num_feat (int): Channels.
            Default: 64.
        scale (float): Factor. Two sentences.
        size (int | tuple(int)): Image size.
        mode (str): Padding mode. Default: None.
        untyped: An argument without a documented type.
    """

    def __init__(self, num_feat, scale=1, size=3, mode=None, untyped=(1, 2), flag=False): ...


class Annotated:
    def __init__(
        self, *, kind: Literal['a', 'b'], sizes: Sequence[int] = (1,), path: str | None = None, rate: float = 1
    ): ...


def accepts(option, value):
    problems: list[Problem] = []
    option.check(value, (), problems)
    return not problems


@dataclasses.dataclass(kw_only=True)
class Declared:
    """Example options.

    Attributes:
        share: A fraction; None uses all. Second sentence.
        sizes: Sizes.
        inner: A section.
        scale: Set by the program.
    """

    share: Limited[float, Range(above=0, below=1)] | None = None
    sizes: Limited[Sequence[Limited[int, Range(minimum=2)]], NOT_EMPTY] = (3,)
    inner: Documented = dataclasses.field(default_factory=lambda: None)
    scale: Limited[int, NoOption()] = 4


@pytest.mark.parametrize(
    ('declared', 'name', 'good', 'bad'),
    [
        (Documented, 'scale', [0.5], []),
        (Documented, 'size', [3, [3, 4]], ['x']),
        (Documented, 'mode', [None, 'x'], [3]),
        (Documented, 'untyped', [[1, 2.5]], ['x']),
        (Documented, 'flag', [True], [1]),
        (Annotated, 'kind', ['a'], ['c']),
        (Annotated, 'sizes', [[1, 2]], [[1.5]]),
        (Annotated, 'path', [None, 'x'], [1]),
        (Annotated, 'rate', [1], ['1e-4']),
        (Declared, 'share', [0.5, None], [0, 1]),
        (Declared, 'sizes', [[2]], [[1], []]),
    ],
)
def test_schema_infers_types_from_docstrings_and_annotations(declared, name, good, bad):
    option = section_of(declared).options[name]
    assert [value for value in [*good, *bad] if accepts(option, value)] == good


def test_descriptions_are_taken_from_docstrings():
    options = section_of(Documented).options
    assert [name for name, option in options.items() if option.is_required] == ['num_feat']
    assert [options[name].doc for name in ('num_feat', 'scale')] == ['Channels', 'Factor']


def test_kwargs_schema_is_derived_from_dataclass_fields():
    def loss(path: str, **options: Limited[dict, FieldsOf(Declared)]): ...

    own, section = section_of(Declared).options, section_of(loss)
    assert list(own) == ['share', 'sizes', 'inner']
    assert list(section.options) == ['path', *own]
    assert not section.is_open
    share = section.options['share']
    assert share == own['share']
    assert (share.doc, share.default, share.is_required) == ('A fraction; ~ uses all', None, False)
    assert re.fullmatch('a number .* 0 and .* 1 or ~', words_for(share.type))
    limits = {'type': 'number', 'exclusiveMinimum': 0, 'exclusiveMaximum': 1}
    assert json_schema_of(Limited[float, Range(above=0, below=1)]) == limits


def test_optimizer_options_exist_in_pytorch():
    for name, section in optimizers().sections.items():
        built = Muon if name == 'Muon' else getattr(torch.optim, name)  # older PyTorch versions have no Muon
        assert set(section.options) <= set(inspect.signature(built).parameters)


def problems_of(opt):
    return {'.'.join(map(str, each.key)) for each in find_problems(opt, is_train=True)[1]}


def test_third_party_classes_validate_only_declared_options(monkeypatch):
    class ThirdNet:
        def __init__(self, num_feat: int, **kwargs): ...

    class ThirdSet: ...

    class ThirdModel: ...

    opt = read_file(PRETRAIN).value
    opt['network_g'] = {'type': 'ThirdNet', 'num_feat': 8, 'anything': 1}
    assert 'network_g.type' in problems_of(opt)
    monkeypatch.setitem(ARCH_REGISTRY._obj_map, 'ThirdNet', ThirdNet)
    assert problems_of(opt) == set()
    opt['network_g']['num_feat'] = '8'
    assert problems_of(opt) == {'network_g.num_feat'}
    opt = read_file(PRETRAIN).value
    opt['datasets']['train'] = {
        'name': 'third', 'type': 'ThirdSet', 'anything': 1, 'num_worker_per_gpu': 1, 'batch_size_per_gpu': '4',
    }  # fmt: skip
    monkeypatch.setitem(DATASET_REGISTRY._obj_map, 'ThirdSet', ThirdSet)
    assert problems_of(opt) == {'datasets.train.batch_size_per_gpu'}
    opt = read_file(PRETRAIN).value
    opt.update(model_type='ThirdModel', anything=1, network_x={'type': 'EDVR', 'num_feats': 8})
    opt['train'] = {'total_iter': 10, 'anything': {'a': 1}}
    opt['path'].update(pretrain_network_x=None, oddity='folder')
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'ThirdModel', ThirdModel)
    assert problems_of(opt) == {'network_x.num_feats', 'path.oddity'}  # BasicSR would create a folder for path.oddity


def test_training_loop_options_are_validated():
    opt = read_file(DISCRIMINATIVE_SPACE).value
    good = {
        'amp': 'bf16', 'channels_last': True, 'compile': ['net_g'], 'accum_iter': 2, 'grad_clip_g': 1.5,
        'grad_clip_t': None, 'divergence': {'policy': 'rollback', 'max_rollbacks': 2, 'max_offset': 50},
    }  # fmt: skip
    bad = {
        'amp': 'fp8', 'channels_last': 1, 'compile': ['net_d'], 'accum_iter': 0, 'grad_clip_g': 0,
        'grad_clip_t': -1, 'divergence': {'policy': 'hope', 'max_rollbacks': 0, 'max_offset': 0},
    }  # fmt: skip
    opt['train'].update(good)
    opt['train']['optim_t'].update(type='AdamW', fused=True)
    opt['logger']['keep_last'] = 3
    assert problems_of(opt) == set()
    opt['train'].update(bad)
    inner = {'divergence.policy', 'divergence.max_rollbacks', 'divergence.max_offset', 'compile.0'}
    keys = (set(bad) - {'divergence', 'compile'}) | inner
    assert problems_of(opt) == {f'train.{key}' for key in keys}


def test_validation_does_not_modify_the_input():
    opt = read_file(DISCRIMINATIVE_SPACE).value
    before = deepcopy(opt)
    checked, problems = find_problems(opt, is_train=True)
    assert opt == before
    assert not problems
    assert type(checked['val']['val_freq']) is int
    assert type(opt['val']['val_freq']) is float
