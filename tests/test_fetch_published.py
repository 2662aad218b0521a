"""The script that fetches published weights accepts only the expected weights, from a URL or a local file."""

import hashlib
import struct

import pytest
import torch

from dlvr_plugin.core.errors import UserError
from scripts.fetch_published import Published, fetch, read_imdn


@pytest.fixture
def published(tmp_path):
    torch.save({'model.0.bias': torch.tensor([1.0, 2.0])}, tmp_path / 'theirs.pth')
    sha256 = hashlib.sha256(b'model.0.bias' + struct.pack('2f', 1, 2)).hexdigest()
    return Published([(tmp_path / 'theirs.pth').as_uri()], read_imdn, sha256)


def test_fetch_caches_download_and_accepts_local_file(published, tmp_path):
    fetch(published, tmp_path / 'new/a.pth')
    (tmp_path / 'theirs.pth').unlink()
    fetch(published, tmp_path / 'new/a.pth')
    with pytest.raises(UserError, match=r'theirs\.pth.*--file'):
        fetch(published, tmp_path / 'new/b.pth')
    torch.save({'head.bias': torch.tensor([1.0, 2.0])}, tmp_path / 'copy.pth')
    fetch(published, tmp_path / 'new/b.pth', tmp_path / 'copy.pth')
    for name in 'ab':
        assert torch.load(tmp_path / f'new/{name}.pth')['params']['model.0.bias'].tolist() == [1, 2]


def test_mismatched_weights_are_rejected_and_not_overwritten(published, tmp_path):
    torch.save({'model.0.bias': torch.tensor([1.0, 3.0])}, other := tmp_path / 'other.pth')
    with pytest.raises(UserError, match=r'other\.pth .*published weights'):
        fetch(published, tmp_path / 'a.pth', other)
    assert not (tmp_path / 'a.pth').exists()
    with pytest.raises(UserError, match=r'other\.pth .*published weights'):
        fetch(published, tmp_path / 'theirs.pth', other)
    with pytest.raises(UserError, match=r'other\.pth .*Move'):
        fetch(published, other)
    assert torch.load(other)['model.0.bias'].tolist() == [1, 3]
