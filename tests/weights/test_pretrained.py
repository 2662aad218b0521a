"""Downloads into the weight cache, from a server on loopback."""

import hashlib
import io
import re
import socket
import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock
from urllib.error import URLError

import pytest
import torch

from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.weights import downloads
from dlvr_plugin.weights.downloads import cache_folder, cached_path, fetch_verified
from dlvr_plugin.weights.pretrained import read_published
from scripts.fetch_published import PUBLISHED
from tests.weights.file_server import response_with, serving

CONTENT = bytes(range(256)) * 1000
SHA256 = hashlib.sha256(CONTENT).hexdigest()


@pytest.fixture
def server(monkeypatch, tmp_path):
    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    monkeypatch.setenv('no_proxy', '127.0.0.1')
    with serving(CONTENT) as server:
        yield server


def cached_files():
    return {path.name: path.read_bytes() for path in cache_folder().iterdir()}


def test_download_times_out_if_server_does_not_respond(monkeypatch, tmp_path):
    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    monkeypatch.setattr(downloads, '_DOWNLOAD_TIMEOUT', 0.2)
    with socket.create_server(('127.0.0.1', 0)) as server:
        url = f'http://127.0.0.1:{server.getsockname()[1]}/net-12345678.pth'
        with pytest.raises(DataError, match=r'net-12345678.pth.*timed out'):
            read_published(url)
    assert not any(cached_path(url).parent.iterdir())
    assert socket.getdefaulttimeout() is None


def test_certificate_error_names_the_fix(server, monkeypatch):
    failure = URLError(ssl.SSLCertVerificationError(1, 'unable to get local issuer certificate'))
    monkeypatch.setattr(torch.hub, 'urlopen', Mock(side_effect=failure))
    with pytest.raises(DataError, match='local issuer.*Install Certificates.*SSL_CERT_FILE'):
        fetch_verified(server.url, SHA256)
    assert cached_files() == {}


def test_file_is_downloaded_once(server, tmp_path):
    for _ in range(2):
        assert fetch_verified(server.url, SHA256) == tmp_path / 'hub' / 'checkpoints' / 'net.pth'
    assert cached_files() == {'net.pth': CONTENT}
    assert server.requests == ['/net.pth']


@pytest.mark.parametrize('is_terminal', [False, True])
def test_progress_bar_is_shown_only_on_a_terminal(server, monkeypatch, is_terminal):
    monkeypatch.setattr(sys, 'stderr', stream := io.StringIO())
    stream.isatty = lambda: is_terminal
    fetch_verified(server.url, SHA256)
    assert ('100%' in stream.getvalue()) == is_terminal


@pytest.mark.parametrize(
    'response',
    [
        pytest.param(response_with(CONTENT[:1000], len(CONTENT)), id='truncated'),
        pytest.param(response_with(CONTENT[::-1]), id='wrong hash'),
        pytest.param(b'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nffff\r\nabc', id='truncated chunk'),
        pytest.param(b'HTTP/1.0 404 Not Found\r\n\r\n', id='not found'),
        pytest.param(b'nonsense\r\n', id='not HTTP'),
        pytest.param(b'', id='disconnected'),
    ],
)
def test_failed_download_leaves_nothing_and_can_be_repeated(server, response):
    server.response = response
    with pytest.raises(DataError) as error:
        fetch_verified(server.url, SHA256)
    assert server.url in str(error.value)
    assert str(cached_path(server.url)) in str(error.value)
    assert cached_files() == {}
    server.response = response_with(CONTENT)
    assert fetch_verified(server.url, SHA256).read_bytes() == CONTENT


def test_interrupted_download_leaves_nothing(server, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr('torch.hub.tqdm.update', interrupt)  # called after the first block is written
    with pytest.raises(KeyboardInterrupt):
        fetch_verified(server.url, SHA256)
    assert cached_files() == {}


@pytest.mark.parametrize('is_early', [True, False], ids=['before the download', 'during the download'])
def test_cached_file_with_wrong_hash_is_preserved(server, is_early):
    cache_folder().mkdir(parents=True)
    server.on_request = lambda: cached_path(server.url).write_bytes(b'mine')
    if is_early:
        server.on_request()
    with pytest.raises(CheckpointError, match=f'net.pth.*{hashlib.sha256(b"mine").hexdigest()}.*{SHA256}'):
        fetch_verified(server.url, SHA256)
    assert cached_files() == {'net.pth': b'mine'}
    assert len(server.requests) == (0 if is_early else 1)


def test_simultaneous_downloads_both_succeed(server):
    server.on_request = threading.Barrier(2, timeout=20).wait
    try:
        with ThreadPoolExecutor(2) as pool:
            assert set(pool.map(fetch_verified, [server.url] * 2, [SHA256] * 2)) == {cached_path(server.url)}
    finally:
        socket.setdefaulttimeout(None)  # the threads stand in for processes, but share this setting
    assert cached_files() == {'net.pth': CONTENT}


def test_unusable_cache_folder_suggests_torch_home(server, tmp_path):
    (tmp_path / 'hub').touch()
    with pytest.raises(DataError, match='TORCH_HOME'):
        fetch_verified(server.url, SHA256)


def test_published_weights_are_pinned_to_a_commit():
    assert [url for each in PUBLISHED.values() for url in each.urls if not re.search('/[0-9a-f]{40}/', url)] == []
