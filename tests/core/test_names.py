"""Tests for the validation of folder names."""

import re

import pytest

from dlvr_plugin.core.names import LONGEST_NAME, why_not_a_folder


@pytest.mark.parametrize(
    ('name', 'reason'),
    [
        ('', 'empty'),
        ('..', 'dot'),
        ('.hidden', 'dot'),
        ('../x', 'separator /'),
        ('a/b', 'separator'),
        ('a\\b', r'separator \\'),
        ('a\0b', r"'\\x00'"),
        ('a\nb', r"'\\n'"),
        ('a\u2028b', r"'\\u2028'"),
        ('\udcff', r"'\\udcff'"),
        (' a', 'space'),
        ('a' * (LONGEST_NAME + 1), '222 characters'),
        ('é' * LONGEST_NAME, '442 bytes'),
        ('€' * 74, '222 bytes'),
    ],
)
def test_unsafe_or_overlong_folder_names_are_rejected(name, reason):
    assert re.search(reason, why_not_a_folder(name))


@pytest.mark.parametrize(
    'name', ['a', 'x4 SR, REDS (2)', 'train_EDVR.v2', 'ünï-cødé', 'a..b', 'a' * LONGEST_NAME, '€' * 73]
)
def test_valid_folder_names_are_accepted(name, tmp_path):
    assert not why_not_a_folder(name)
    for longest in (f'.debug_{name}_archived_20260101_120000_2', f'train_debug_{name}_20260101_120000.log'):
        (tmp_path / longest).mkdir()
