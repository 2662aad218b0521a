import socket

import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.weights import pretrained
from dlvr_plugin.weights.pretrained import cached_path, read_published


def test_download_times_out_if_server_does_not_respond(monkeypatch, tmp_path):
    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    monkeypatch.setattr(pretrained, '_DOWNLOAD_TIMEOUT', 0.2)
    with socket.create_server(('127.0.0.1', 0)) as server:
        url = f'http://127.0.0.1:{server.getsockname()[1]}/net-12345678.pth'
        with pytest.raises(DataError, match=r'net-12345678.pth.*timed out'):
            read_published(url)
    assert not any(cached_path(url).parent.iterdir())
    assert socket.getdefaulttimeout() is None
