"""Tests that edited or corrupt evaluation files cause clear errors instead of malformed results."""

import contextlib
import copy
import json
import os
import random
import time

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.scoring.evaluation_file import check_evaluation, read_evaluation
from dlvr_plugin.tools.scoring.parts import Journal

VALUES = (None, True, -1, 10**30, 1.5, float('nan'), '', 'x', [], [None], {}, {'a': 1})


def evaluate(root, out):
    results = [f'{name}={root / name}' for name in ('first', 'second')]
    words = ['evaluate', '--gt', str(root / 'gt'), '--results', *results, '--out', str(out), '--jobs', '1']
    return main([*words, '--metrics', 'psnr', 'tof', '--skip-frames', '0', '--crop-border', '0'])


@pytest.fixture(scope='module')
def evaluated(tmp_path_factory):
    """Return the output folder of an evaluation of two methods on two three-frame clips."""
    root = tmp_path_factory.mktemp('evaluated')
    generator = np.random.default_rng(0)
    for side in ('gt', 'first', 'second'):
        for clip in ('a', 'b'):
            (root / side / clip).mkdir(parents=True)
            for index in range(3):
                image = generator.integers(0, 256, (24, 32, 3), dtype=np.uint8)
                cv2.imwrite(str(root / side / clip / f'{index:08d}.png'), image)
    assert evaluate(root, root / 'out') == 0
    return root / 'out'


def places_in(value, keys=()):
    """Yield the key path of every value in parsed JSON content."""
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, each in items:
        yield (*keys, key)
        yield from places_in(each, (*keys, key))


def edit(content, generator):
    """Return a copy of the content with one random value removed, replaced or added."""
    content = copy.deepcopy(content)
    *parents, last = generator.choice(list(places_in(content)))
    section = content
    for key in parents:
        section = section[key]
    kind = generator.choice(['remove', 'replace', 'add'])
    if kind == 'remove':
        del section[last]
    elif kind == 'replace':
        section[last] = generator.choice(VALUES)
    elif isinstance(section, list):
        section.append(generator.choice(VALUES))
    else:
        section[f'{last}x'] = generator.choice(VALUES)
    return content


@pytest.mark.parametrize('seed', range(3))
def test_fuzzed_metrics_json_raises_only_data_error(evaluated, tmp_path, seed, capsys, host_log):
    generator = random.Random(seed)
    content = json.loads((evaluated / 'metrics.json').read_text())
    for number in range(8):
        (tmp_path / 'metrics.json').write_text(json.dumps(edit(content, generator)))
        code = main(['report', str(tmp_path), '--out', str(tmp_path / f'report{number}')])
        if code:
            assert 'DataError' in host_log[-1]


@pytest.mark.parametrize(
    ('keys', 'value', 'message'),
    [
        (('metrics', 'psnr', 'decimals'), 10**9, 'metrics.psnr.decimals: .* less than or equal to 20, got 1000000000'),
        (('metrics', 'psnr', 'direction'), 'up', "metrics.psnr.direction: .* 'higher' or 'lower', got 'up'"),
        (('methods', 'first'), [], r'methods.first: .* a valid dictionary, got \[\]'),
        (('methods', 'first', 'mean', 'psnr'), 'high', 'methods.first.mean.psnr: .* a valid number'),
        (('methods', 'first', 'clips', 'a', 'frames', 'psnr'), [1, 2], 'methods.first .*listed clips, frames'),
        (('methods', 'first', 'clips', 'a', 'frames', 'psnr', 1), '2', "frames.psnr.1: .* a valid number, got '2'"),
        (('methods', 'first', 'mean'), {'psnr': 1}, 'methods.first .*and metrics'),
        (('clips', 'a', 'size'), [24, 0], 'clips.a.size.1: .* greater than or equal to 1, got 0'),
    ],
)
def test_invalid_value_error_includes_key_path(evaluated, tmp_path, keys, value, message):
    content = json.loads((evaluated / 'metrics.json').read_text())
    section = content
    for key in keys[:-1]:
        section = section[key]
    section[keys[-1]] = value
    (tmp_path / 'metrics.json').write_text(json.dumps(content))
    with pytest.raises(DataError, match=rf'metrics.json .*{message}.*dlvr evaluate'):
        read_evaluation(tmp_path)


def test_missing_required_keys_are_rejected(evaluated):
    content = json.loads((evaluated / 'metrics.json').read_text())
    for keys in places_in(content):
        if (
            isinstance(keys[-1], str)
            and 'sha256' not in keys[:-1]
            and keys[0] not in ('protocol', 'versions', 'format')
        ):
            edited = copy.deepcopy(content)
            section = edited
            for key in keys[:-1]:
                section = section[key]
            del section[keys[-1]]
            is_derived = keys[-1] == 'intervals' or ('differences' in keys and len(keys) <= 5)
            is_optional = keys[0] == 'methods' and (len(keys) == 2 or is_derived)
            with contextlib.nullcontext() if is_optional else pytest.raises(DataError):
                check_evaluation(edited)


@pytest.mark.parametrize('content', ['[' * 100_000, '{"format": 1' + '9' * 20_000 + '}', '\xff', ''])
def test_corrupt_metrics_json_fails_fast(tmp_path, content):
    (tmp_path / 'metrics.json').write_bytes(content.encode('latin-1'))
    start = time.process_time()
    with pytest.raises(DataError, match='metrics.json is corrupt.*dlvr evaluate'):
        read_evaluation(tmp_path)
    assert time.process_time() - start < 1


def test_missing_file_and_wrong_format_version_are_rejected(tmp_path):
    with pytest.raises(DataError, match='metrics.json does not exist'):
        read_evaluation(tmp_path)
    (tmp_path / 'metrics.json').write_text(json.dumps({'format': 0}))
    with pytest.raises(DataError, match='format version 1'):
        read_evaluation(tmp_path)


@pytest.mark.posix('FIFOs')
def test_reading_metrics_json_does_not_block_on_named_pipe(tmp_path, evaluated, host_log):
    os.mkfifo(tmp_path / 'metrics.json')
    with pytest.raises(DataError, match='metrics.json is a FIFO'):
        read_evaluation(tmp_path)
    (tmp_path / 'metrics.json').rename(tmp_path / '.measured.jsonl')
    assert evaluate(evaluated.parent, tmp_path) == 1
    assert '.measured.jsonl is a FIFO' in host_log[-1]


def test_invalid_metric_cache_entries_are_ignored(evaluated, tmp_path):
    lines = (evaluated / '.measured.jsonl').read_bytes().splitlines()
    known = {key: values for line in lines if line for key, values in json.loads(line).items()}
    odd = [{next(iter(known)): value} for value in ('x', 5, None, ['a'], {'a': 1})]
    content = [*map(json.dumps, odd), '[1]', '5', '{"a": ', '[' * 100_000, '\xff']
    (tmp_path / 'journal').write_bytes('\n'.join(content).encode('latin-1'))
    assert Journal(tmp_path / 'journal').find(next(iter(known))) is None
    assert Journal(evaluated / '.measured.jsonl').find(next(iter(known))) is not None


def test_cache_entry_with_wrong_length_is_recomputed(evaluated, tmp_path):
    lines = (evaluated / '.measured.jsonl').read_text().splitlines()
    cut = [json.dumps({key: values[:-1] for key, values in json.loads(line).items()}) for line in lines if line]
    (tmp_path / '.measured.jsonl').write_text('\n'.join(cut))
    assert evaluate(evaluated.parent, tmp_path) == 0
    for name, entry in read_evaluation(evaluated)['methods'].items():
        found = read_evaluation(tmp_path)['methods'][name]
        assert found['mean'] == pytest.approx(entry['mean'], rel=1e-9)
        assert found['clips']['a']['frames']['psnr'] == entry['clips']['a']['frames']['psnr']
