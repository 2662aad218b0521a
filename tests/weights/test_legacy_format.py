"""Checkpoints from before PyTorch 1.6 load on every PyTorch version, and malformed ones are rejected."""

import io
import pickle
import pickletools
import random
import tarfile
import time
import tracemalloc
from collections import Counter
from contextlib import suppress
from pathlib import Path

import lpips
import pytest
import torch
from torch import nn

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.weights.checkpoint import read_checkpoint
from tests.helpers import Payload, legacy_bytes

pytestmark = pytest.mark.usefixtures('no_legacy_loader')

DATA = torch.tensor([1.0, 2.0, 3.0, 4.0]).numpy().tobytes()


@pytest.fixture
def read(tmp_path):
    def read_bytes(data):
        (tmp_path / 'net.pth').write_bytes(data)
        return read_checkpoint(tmp_path / 'net.pth')

    return read_bytes


class Storage(tuple):
    """A reference to a storage: type, key, device, element count and view."""


class Rebuilt:
    def __init__(self, storage, offset, shape, stride):
        self.arguments = (storage, offset, shape, stride, False, {})

    def __reduce__(self):
        return torch._utils._rebuild_tensor_v2, self.arguments


def crafted(*, counts=(4,), key='7', keys=('7',), stored=4, offset=0, shape=(4,), stride=(1,), view=None):
    """Write the legacy format without PyTorch. By default, the file contains the GPU tensor [1, 2, 3, 4]."""
    file = io.BytesIO()
    for header in (0x1950A86A20F9469CFC6C, 1001, {'little_endian': True}):
        pickle.dump(header, file, 2)

    class Pickler(pickle.Pickler):
        def persistent_id(self, value):
            return ('storage', *value) if isinstance(value, Storage) else None

    storages = [Storage((torch.FloatStorage, key, 'cuda:3', count, view)) for count in counts]
    Pickler(file, 2).dump({index: Rebuilt(each, offset, shape, stride) for index, each in enumerate(storages)})
    pickle.dump(list(keys), file, 2)
    return file.getvalue() + (stored.to_bytes(8, 'little') + DATA) * len(keys)


def test_tensors_and_plain_values_round_trip(read):
    base = torch.arange(24.0).view(4, 6)
    dtypes = (torch.bool, torch.uint8, torch.int8, torch.int16, torch.int32, torch.int64, torch.float16)
    tensors = {str(dtype): base.to(dtype) for dtype in (*dtypes, torch.bfloat16, torch.float64, torch.complex64)}
    tensors |= {'base': base, 'view': base[1:, ::2].T, 'empty': torch.ones(0, 3), 'parameter': nn.Parameter(base + 1)}
    tensors |= {f'scalar{index}': torch.tensor(index) for index in range(300)}  # needs four-byte memo indices
    plain = {'iter': 2**40, 'milestones': Counter([5, 9]), 'name': 'café', 'more': [None, 0.5, (True,), {1}]}
    found = read(legacy_bytes({'params': tensors, 'plain': plain}))
    torch.testing.assert_close(found['params'], tensors, rtol=0, atol=0)
    assert found['plain'] == plain
    assert found['params']['view'].data_ptr() == found['params']['base'][1].data_ptr()


def test_gpu_tensor_is_loaded_onto_cpu(read):
    assert read(crafted())[0].tolist() == [1, 2, 3, 4]
    assert read(crafted(offset=1, shape=(2,), stride=(2,)))[0].tolist() == [2, 4]


@pytest.mark.parametrize('net', ['alex', 'vgg', 'squeeze'])
def test_python_2_files_of_lpips_match_unrestricted_loading(net, monkeypatch):
    path = Path(lpips.__file__).parent / f'weights/v0.1/{net}.pth'
    found = read_checkpoint(path)
    monkeypatch.undo()
    monkeypatch.delenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', raising=False)
    torch.testing.assert_close(found, torch.load(path, map_location='cpu', weights_only=False), rtol=0, atol=0)


def test_weights_that_resemble_end_of_zip_archive_are_loaded(read):
    weight = torch.tensor(list(b'PK\5\6' + bytes(18)), dtype=torch.uint8)
    assert torch.equal(read(legacy_bytes({'a': weight}))['a'], weight)


@pytest.mark.parametrize(
    'fault',
    [
        {'counts': (5,)},
        {'counts': (3,), 'shape': (3,)},
        {'counts': (-4,)},
        {'counts': (4, 2**20)},
        {'counts': (5,), 'stored': 5},
        {'counts': (2**40,), 'stored': 2**40},
        {'keys': ()},  # PyTorch's legacy loader returns uninitialized memory
        {'keys': ('8',)},
        {'keys': ('7', '7')},
        {'key': '../data.pkl', 'keys': ('../data.pkl',)},
        {'offset': 1},
        {'offset': -1},
        {'offset': 2**40},
        {'shape': (2**28,)},
        {'stride': (2,)},
        {'stride': (-1,)},
        {'view': ('8', 2, 100)},
    ],
    ids=str,
)
def test_sizes_and_offsets_that_do_not_match_the_data_are_rejected(read, fault):
    with pytest.raises(CheckpointError, match='net.pth.*corrupt'):
        read(crafted(**fault))


@pytest.mark.parametrize('position', range(5))
def test_code_in_any_of_the_five_pickles_is_not_executed(read, tmp_path, position):
    file, parts = io.BytesIO(crafted()), []
    for _ in range(5):
        start = file.tell()
        list(pickletools.genops(file))
        parts.append(file.getvalue()[start : file.tell()])
    parts[position] = pickle.dumps(Payload(tmp_path / 'executed'), 2)
    for data in (b''.join(parts) + file.read(), legacy_bytes({'a': [torch.ones(1), Payload(tmp_path / 'executed')]})):
        with suppress(CheckpointError):
            assert read(data)[0].tolist() == [1, 2, 3, 4]  # the version and the system information are skipped
        assert not (tmp_path / 'executed').exists()


def test_pickled_module_and_tar_archive_are_rejected(read):
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode='w') as tar:
        tar.addfile(tarfile.TarInfo('storages'))
    for data in (legacy_bytes({'net': nn.Linear(2, 2)}), archive.getvalue()):
        with pytest.raises(CheckpointError, match='net.pth cannot be read'):
            read(data)


def test_every_truncation_is_rejected(read):
    whole = crafted()
    for length in range(len(whole)):
        with pytest.raises(CheckpointError, match='truncated'):
            read(whole[:length])


@pytest.mark.filterwarnings('ignore')
def test_mutated_file_is_rejected_or_contains_only_bytes_of_the_file(read):
    whole, rng, outcomes = crafted(counts=(4, 4)), random.Random(0), Counter()
    for _ in range(1000):
        data = bytearray(whole)
        for _ in range(rng.randint(1, 3)):
            start = rng.randrange(len(data))
            data[start : start + rng.choice((0, 1, 1, 1, 4))] = rng.randbytes(rng.choice((0, 1, 1, 1, 4)))
        try:
            found = read(data)
        except CheckpointError:
            outcomes['rejected'] += 1
            continue
        outcomes['loaded'] += 1
        assert all(bytes(each.untyped_storage().tolist()) in data for each in found.values() if torch.is_tensor(each))
    assert min(outcomes['loaded'], outcomes['rejected']) > 20


def test_huge_declared_sizes_cost_neither_time_nor_memory(read):
    huge_memo_index = crafted().replace(b'}q\x00K\x00', b'}r\xff\xff\xff\xffK\x00')
    assert huge_memo_index != crafted()
    start = time.process_time()
    tracemalloc.start()
    try:
        assert read(huge_memo_index)[0].tolist() == [1, 2, 3, 4]
        with pytest.raises(CheckpointError):
            read(crafted(counts=(2**33,), stored=2**33))
        assert tracemalloc.get_traced_memory()[1] < 2**23
    finally:
        tracemalloc.stop()
    assert time.process_time() - start < 2
