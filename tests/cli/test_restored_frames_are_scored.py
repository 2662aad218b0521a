"""``dlvr evaluate`` reads the 16-bit and transparent frames of ``dlvr restore`` as it reads such a video."""

from pathlib import Path

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.clip_reader import ClipReader
from tests.cli.restore_files import write_model

RGBA = np.random.default_rng(0).integers(1, 255, (32, 32, 4), np.uint8)
RGBA[..., 3], RGBA[:, :12, 3] = 255, 0
VISIBLE = RGBA[..., :3] * (RGBA[..., 3:] > 0)


@pytest.mark.parametrize('image', [VISIBLE * np.uint16(257), RGBA, RGBA * np.uint16(257)], ids=['16', 'alpha', 'both'])
def test_default_frames_of_restore_are_evaluated(tmp_path, monkeypatch, image):
    monkeypatch.chdir(tmp_path)
    write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    for root, frame in (('in', image), ('gt', VISIBLE)):
        Path(root, 'a').mkdir(parents=True)
        for index in range(2):
            cv2.imwrite(f'{root}/a/{index}.png', frame)
    restore = 'restore in/a --model net_g.pth --strength 0 --outscale 1 -o out/a'
    evaluate = 'evaluate --gt gt --metrics psnr --skip-frames 0 --jobs 1 --results'
    assert main(restore.split()) == 0
    assert main([*evaluate.split(), 'ours=out']) == 0
    assert main([*evaluate.split(), 'foreign=in']) == 1
    read = next(ClipReader('out').read_frames('a'))
    assert read.dtype == np.uint8
    assert not read[:, :10].any()
