"""Tests for the TensorFlow checkpoint reader, using valid and corrupt files from an independent writer."""

import random

import numpy as np
import pytest
import torch

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.conversion.tensorflow_reader import read_tensorflow_checkpoint
from tests.tools.conversion import tensorflow_writer as writer


def make_variables():
    """Return many variables with long common name prefixes, so that the index has several blocks and restart points."""
    rng = np.random.default_rng(0)
    names = [f'generator/unit/resblock_{i}/conv_{j}/{kind}' for i in range(30) for j in (1, 2) for kind in ('w', 'b')]
    variables = {name: rng.normal(size=(3, 3, 2, 4) if name[-1] == 'w' else 4).astype(np.float32) for name in names}
    variables['global_step'] = np.array(7, np.int64)
    variables['half'] = rng.normal(size=(2, 5)).astype(np.float16)
    variables['double'] = rng.normal(size=300)
    variables['scalar'] = np.array(0.5, np.float32)
    variables['empty'] = np.zeros((0, 3), np.float32)
    return variables


def read(path, wanted=lambda name: name != 'global_step'):
    return read_tensorflow_checkpoint(path, wanted=wanted)


@pytest.mark.parametrize('end', ['', '.index', '.data-00000-of-00001'])
def test_tensorflow_checkpoint_round_trip(tmp_path, end):
    variables = make_variables()
    writer.write(tmp_path / 'model.ckpt-900', variables)
    found = read(tmp_path / f'model.ckpt-900{end}')
    assert found.keys() == variables.keys() - {'global_step'}
    for name, value in found.items():
        assert value.dtype == torch.float32
        assert np.array_equal(value.numpy(), variables[name].astype(np.float32)), name
    some = read(tmp_path / 'model.ckpt-900', lambda name: name.startswith('generator/unit/resblock_1/'))
    assert len(some) == 4


def test_corrupt_byte_at_any_offset_is_detected(tmp_path):
    """Corrupting any byte of the index or the data never causes an unexpected exception or wrong values."""
    variables = {'a/weights': np.ones((2, 3), np.float32), 'a/biases': np.arange(3, dtype=np.float32)}
    index = writer.write(tmp_path / 'model', variables)
    for path in (index, tmp_path / 'model.data-00000-of-00001'):
        content, not_found = path.read_bytes(), []
        for position in range(len(content)):
            path.write_bytes(content[:position] + bytes([content[position] ^ 0x81]) + content[position + 1 :])
            try:
                found = read(index)
            except CheckpointError:
                continue
            not_found.append(position)
            assert all(np.array_equal(found[name].numpy(), value) for name, value in variables.items())
        # Only unused bytes go undetected: the statistics block, its handle, and the padding in the 48-byte footer.
        assert all(path == index and position >= len(content) - 100 for position in not_found)
        path.write_bytes(content)


def test_file_truncated_at_any_offset_is_rejected(tmp_path):
    index = writer.write(tmp_path / 'model', {'a/weights': np.ones((2, 3), np.float32)})
    for path in (index, tmp_path / 'model.data-00000-of-00001'):
        content = path.read_bytes()
        for length in range(len(content)):
            path.write_bytes(content[:length])
            with pytest.raises(CheckpointError, match='truncated'):
                read(index)
        path.write_bytes(content)


def test_fuzzed_index_raises_checkpoint_error(tmp_path):
    """Random messages and blocks always raise a CheckpointError that names the file."""
    rng = random.Random(0)
    index = tmp_path / 'model.index'
    (tmp_path / 'model.data-00000-of-00001').write_bytes(bytes(100))
    for _ in range(300):
        pairs = [(b'', writer.field(1, 1)), (b'a', rng.randbytes(rng.randrange(40)))]
        index.write_bytes(writer.table(pairs))
        with pytest.raises(CheckpointError, match=r'model\.'):
            read(index)
        content = rng.randbytes(rng.randrange(60))
        trailer = b'\0' + writer.masked_crc32c(content + b'\0').to_bytes(4, 'little')
        footer = (writer.varint(0) + writer.varint(len(content))) * 2
        index.write_bytes(content + trailer + footer.ljust(40, b'\0') + (0xDB4775248B80FB57).to_bytes(8, 'little'))
        with pytest.raises(CheckpointError, match=r'model\.index'):
            read(index)


def entry(**changes):
    """Encode the index entry of a variable with six floats, overriding the given fields."""
    fields = {'dtype': 1, 'shape': (2, 3), 'shard': 0, 'offset': 0, 'size': 24, **changes}
    shape = b''.join(writer.field(2, writer.field(1, side)) for side in fields['shape'])
    numbers = [(1, fields['dtype']), (2, shape), (3, fields['shard']), (4, fields['offset']), (5, fields['size'])]
    message = b''.join(writer.field(number, value) for number, value in numbers)
    return message + writer.varint(6 << 3 | 5) + writer.masked_crc32c(bytes(24)).to_bytes(4, 'little')


@pytest.mark.parametrize(
    ('message', 'error'),
    [
        (entry(size=2**62), 'too small.*24 bytes'),
        (entry(size=20), r'20 bytes.*\(2, 3\)'),
        (entry(offset=1), 'past the end'),
        (entry(dtype=3), 'floating-point'),
        (entry(shard=1), 'partitioned'),
    ],
)
def test_invalid_index_entries_are_rejected(tmp_path, message, error):
    (tmp_path / 'model.data-00000-of-00001').write_bytes(bytes(24))
    index = tmp_path / 'model.index'
    index.write_bytes(writer.table([(b'', writer.field(1, 1)), (b'a', entry())]))
    assert torch.equal(read(index)['a'], torch.zeros(2, 3))
    index.write_bytes(writer.table([(b'', writer.field(1, 1)), (b'a', message)]))
    with pytest.raises(CheckpointError, match=error):
        read(index)


def test_overlapping_variables_are_rejected(tmp_path):
    """Variables that share an offset cannot add up to more than the file size."""
    (tmp_path / 'model.data-00000-of-00001').write_bytes(bytes(24))
    index = tmp_path / 'model.index'
    index.write_bytes(writer.table([(b'', writer.field(1, 1)), (b'a', entry()), (b'b', entry())]))
    with pytest.raises(CheckpointError, match='too small.*24 bytes'):
        read(index)


def test_sharded_checkpoint_is_rejected(tmp_path):
    index = writer.write(tmp_path / 'model', {'a': np.ones(2, np.float32)}, header=writer.field(1, 2))
    with pytest.raises(CheckpointError, match=r'model\.index.*2 files.*not supported'):
        read(index)


def test_missing_index_or_data_file_is_reported(tmp_path):
    with pytest.raises(CheckpointError, match=r'model\.index does not exist'):
        read(tmp_path / 'model')
    index = writer.write(tmp_path / 'model', {'a': np.ones(2, np.float32)})
    (tmp_path / 'model.data-00000-of-00001').unlink()
    with pytest.raises(CheckpointError, match=r'model\.data-00000-of-00001 does not exist'):
        read(index)
