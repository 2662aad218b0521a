"""A checkpoint writer equivalent to TensorFlow's BundleWriter, based only on the format specification."""

import functools
import struct
from pathlib import Path

import numpy as np
from tensorboard.compat.tensorflow_stub.pywrap_tensorflow import masked_crc32c

_TYPES = {'float32': 1, 'float64': 2, 'int32': 3, 'int64': 9, 'float16': 19}
_checksum = functools.cache(masked_crc32c)  # pure Python, and tests write the same tensors several times


def varint(number: int) -> bytes:
    groups = bytearray()
    while number > 127:
        groups.append(number & 127 | 128)
        number >>= 7
    return bytes([*groups, number])


def field(number: int, value) -> bytes:
    """Encode a protobuf field. Zero values are omitted, as in protocol buffers."""
    if isinstance(value, bytes):
        return varint(number << 3 | 2) + varint(len(value)) + value
    return varint(number << 3) + varint(value) if value else b''


def entry(array: np.ndarray, offset: int) -> bytes:
    shape = b''.join(field(2, field(1, side)) for side in array.shape)
    message = field(1, _TYPES[array.dtype.name]) + field(2, shape) + field(4, offset) + field(5, array.nbytes)
    return message + varint(6 << 3 | 5) + struct.pack('<I', _checksum(array.tobytes()))


def block(pairs, restart_interval=16) -> bytes:
    content, restarts, last = bytearray(), [], b''
    for index, (key, value) in enumerate(pairs):
        shared = 0
        if index % restart_interval == 0:
            restarts.append(len(content))
        else:
            while shared < min(len(key), len(last)) and key[shared] == last[shared]:
                shared += 1
        content += varint(shared) + varint(len(key) - shared) + varint(len(value)) + key[shared:] + value
        last = key
    return bytes(content) + struct.pack(f'<{len(restarts) + 1}I', *restarts, len(restarts))


def table(pairs, block_pairs=20) -> bytes:
    out, handles = bytearray(), []

    def add(content: bytes) -> bytes:
        handle = varint(len(out)) + varint(len(content))
        out.extend(content + b'\0' + struct.pack('<I', masked_crc32c(content + b'\0')))
        return handle

    for start in range(0, len(pairs), block_pairs):
        some = pairs[start : start + block_pairs]
        handles.append((some[-1][0] + b'\xff', add(block(some))))  # separator key between this block and the next
    statistics = add(block([]))
    footer = statistics + add(block(handles, restart_interval=1))
    return bytes(out) + footer.ljust(40, b'\0') + struct.pack('<Q', 0xDB4775248B80FB57)


def write(prefix: Path, variables: dict[str, np.ndarray], *, header: bytes | None = None) -> Path:
    """Write the data and index files and return the path of the index."""
    data, pairs = bytearray(), []
    for name, array in sorted(variables.items()):
        pairs.append((name.encode(), entry(array, len(data))))
        data += array.tobytes()
    version = field(3, field(1, 1))
    pairs.insert(0, (b'', field(1, 1) + version if header is None else header))
    prefix.with_name(f'{prefix.name}.data-00000-of-00001').write_bytes(bytes(data))
    index = prefix.with_name(f'{prefix.name}.index')
    index.write_bytes(table(pairs))
    return index
