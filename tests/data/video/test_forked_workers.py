"""A worker can convert frames after its parent has done so."""

import multiprocessing

import numpy as np
import pytest
from av.video.frame import VideoFrame

from dlvr_plugin.data.video.color import opacity_of
from dlvr_plugin.data.video.interlacing import luma_of


@pytest.mark.posix('fork')
@pytest.mark.parametrize('convert', [opacity_of, luma_of])
def test_conversion_does_not_wait_for_the_threads_of_the_parent(convert):
    frame = VideoFrame.from_ndarray(np.zeros((64, 64, 4), np.uint8), format='bgra')
    convert(frame)
    worker = multiprocessing.get_context('fork').Process(target=convert, args=(frame,))
    worker.start()
    worker.join(30)
    code = worker.exitcode
    worker.kill()
    assert code == 0
