"""The script that downloads the benchmark's images, tested against a loopback server."""

import hashlib
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

import cv2
import numpy as np
import pytest
import yaml
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.core.errors import DataError
from tests.benchmarks.scripts import import_script

script = import_script('clean_photos')
MANIFEST, build, photos_of, prepare = script.MANIFEST, script.build, script.photos_of, script.prepare


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setenv('no_proxy', '127.0.0.1')
    (tmp_path / 'served/owner').mkdir(parents=True)
    with HTTPServer(('127.0.0.1', 0), partial(SimpleHTTPRequestHandler, directory=tmp_path / 'served')) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f'http://127.0.0.1:{server.server_port}'
        server.shutdown()


@pytest.fixture
def manifest(tmp_path, host):
    files = {}
    for seed, name in enumerate(('a b.png', 'c.png')):
        path = tmp_path / 'served/owner' / name
        cv2.imwrite(str(path), np.random.default_rng(seed).integers(0, 256, (35, 50, 3), np.uint8))
        files[name] = hashlib.sha256(path.read_bytes()).hexdigest()
    return {
        'half': {'folder': 'owner', 'downscale': 2, 'files': {'train': {'a b.png': files['a b.png']}}},
        'whole': {'folder': 'owner', 'files': {'val': {'c.png': files['c.png']}}},
    }


def test_images_are_prepared_and_a_second_run_downloads_nothing(manifest, host, tmp_path):
    digest = build(manifest, tmp_path / 'out', host)
    first, second = (cv2.imread(str(tmp_path / 'served/owner' / name)) for name in ('a b.png', 'c.png'))
    expected = (255 * imresize(first[:32, :48] / 255, 0.5)).clip(0, 255)
    assert np.abs(cv2.imread(str(tmp_path / 'out/train/half_a b.png')) - expected).max() < 0.51
    assert np.array_equal(cv2.imread(str(tmp_path / 'out/val/whole_c.png')), second[:32, :48])
    (tmp_path / 'served/owner').rename(tmp_path / 'gone')
    assert build(manifest, tmp_path / 'out', host) == digest


def test_downscaling_equals_integer_arithmetic_so_that_all_cpus_prepare_the_same_pixels():
    image = np.random.default_rng(0).integers(0, 256, (400, 400, 3), np.uint8)
    kernel = np.array([-3, -9, 29, 111, 111, 29, -9, -3])  # MATLAB's bicubic kernel for a factor of 2, times 256
    total = np.pad(image.astype(np.int64), ((3, 3), (3, 3), (0, 0)), mode='symmetric')
    for axis in (0, 1):
        total = np.lib.stride_tricks.sliding_window_view(total, 8, axis).take(range(0, 400, 2), axis) @ kernel
    assert np.array_equal(prepare(image, 2, 0), (total / 256**2).clip(0, 255).round())


def test_wrong_or_missing_download_is_rejected_and_the_run_resumes(manifest, host, tmp_path):
    served = tmp_path / 'served/owner/c.png'
    content = served.read_bytes()
    served.write_bytes(content[:-1])
    with pytest.raises(DataError, match=r'c\.png has the SHA-256'):
        build(manifest, tmp_path / 'out', host)
    served.unlink()
    with pytest.raises(DataError, match=r'c\.png .*404'):
        build(manifest, tmp_path / 'out', host)
    served.write_bytes(content)
    assert build(manifest, tmp_path / 'out', host) == build(manifest, tmp_path / 'fresh', host)


def test_edited_and_added_images_are_reported_and_kept(manifest, host, tmp_path):
    build(manifest, tmp_path / 'out', host)
    for name, error in (('val/whole_c.png', FileExistsError), ('train/mine.png', DataError)):
        (tmp_path / 'out' / name).write_bytes(b'mine')
        with pytest.raises(error, match=name.partition('/')[2]):
            build(manifest, tmp_path / 'out', host)
        assert (tmp_path / 'out' / name).read_bytes() == b'mine'


def test_no_image_of_the_benchmark_is_in_two_parts():
    photos = list(photos_of(yaml.safe_load(MANIFEST.read_bytes())['sources']))
    assert len({each.sha256 for each in photos}) == len({each.output.lower() for each in photos}) == len(photos)
    assert [sum(each.output.startswith(part) for each in photos) for part in ('Set14', 'Urban100')] == [14, 100]
