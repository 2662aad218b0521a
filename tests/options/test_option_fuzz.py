"""Misspelling any key of a bundled option file, or giving it the wrong type, causes an error that names the key."""

from copy import deepcopy

import pytest

from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.runs.checks.option_values import find_problems
from tests.helpers import OPTION_FILES


def keys_of(section, path=()):
    for name, value in section.items():
        yield (*path, name)
        if isinstance(value, dict):
            yield from keys_of(value, (*path, name))


def section_of(opt, key):
    for name in key[:-1]:
        opt = opt[name]
    return opt


def is_free(key):
    """Return True if the key is a user-chosen metric name or a VGG layer name."""
    return (key[:2] == ('val', 'metrics') and len(key) == 3) or 'layer_weights' in key[:-1]


def misspellings(name):
    return {name + name[-1], name[:-1], name[:-2] + name[-1] + name[-2]} - {name}


def wrong_values(value):
    if isinstance(value, bool):
        return ['perhaps', 1, [value]]
    if isinstance(value, (int, float)):
        return ['1e-4', True, [value]]
    if isinstance(value, str):
        return [-1.5, True, {'wrong': value}]
    if isinstance(value, list):
        return ['text', 3, {'wrong': value}]
    return [-1.5, 'text', [1]] if isinstance(value, dict) else [-1.5, {'wrong': 1}, [{'wrong': 1}]]


def unreported_keys(change):
    """Return the keys whose invalid variants are not reported. ``change`` yields options and a test for the problem.

    A key is skipped if an earlier file already covered it with the same value type, section type and kind of run.
    """
    seen, number, failed = set(), 0, []
    for file in OPTION_FILES:
        opt = read_file(file).value
        if opt['model_type'] == 'RealESRGANModel':  # it has no schema, so any key is accepted
            continue
        kind = 'train' in opt, opt['model_type'], opt.get('host_model')
        for key in keys_of(opt):
            section = section_of(opt, key)
            case = kind, key, section.get('type'), type(section[key[-1]])
            if case in seen or is_free(key):
                continue
            seen.add(case)
            for changed, is_expected in change(opt, key):
                number += 1
                if not any(map(is_expected, find_problems(changed, is_train='train' in opt)[1])):
                    failed.append((file.name, key))
    assert number > 500
    return failed


@pytest.mark.slow
def test_misspelled_keys_are_reported():
    def misspell(opt, key):
        for name in misspellings(key[-1]):
            changed = deepcopy(opt)
            section = section_of(changed, key)
            assert name not in section
            section[name] = section.pop(key[-1])
            yield changed, lambda problem, name=name: problem.key == (*key[:-1], name) and key[-1] in problem.message

    assert unreported_keys(misspell) == []


@pytest.mark.slow
def test_values_of_the_wrong_type_are_reported():
    def mistype(opt, key):
        for value in wrong_values(section_of(opt, key)[key[-1]]):
            if key[-1] == 'dataroot_lq' and value == 'text':  # a single path is also valid in place of a list
                continue
            changed = deepcopy(opt)
            section_of(changed, key)[key[-1]] = value
            yield changed, lambda problem: problem.key[: len(key)] == key

    assert unreported_keys(mistype) == []
