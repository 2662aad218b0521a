"""The PNG frames of ``dlvr restore`` keep the bit depth of the input."""

from pathlib import Path

import cv2
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration.output import Results
from tests.cli.restore_files import write_model
from tests.data.video.field_videos import FILM, write


@pytest.fixture
def restore(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    for name, pixels in (('deep', 'yuv420p10le'), ('flat', 'yuv420p')):
        write(Path(f'{name}.mkv'), FILM[:2], '25', '-c:v', 'ffv1', '-pix_fmt', pixels)
    command = 'restore deep.mkv flat.mkv --model net_g.pth -o out --write frames'
    return lambda *flags: main([*command.split(), *flags])


def depths():
    return [8 * cv2.imread(f'out/{name}/00000000.png', cv2.IMREAD_UNCHANGED).itemsize for name in ('deep', 'flat')]


def test_each_input_keeps_its_depth(restore):
    assert restore() == restore() == 0
    assert depths() == [16, 8]


def test_job_that_started_with_8_bits_resumes_and_counts_as_done(restore, monkeypatch):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(Results, 'finish', interrupt)
        assert restore('--bits', '8') == 130
    assert restore() == restore() == 0
    assert depths() == [8, 8]
    assert restore('--force') == 0
    assert depths() == [16, 8]
