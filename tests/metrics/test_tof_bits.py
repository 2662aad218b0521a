"""Tests that tOF is bit-exact regardless of memory alignment, thread count and process."""

import cv2
import pytest

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics import tof
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from tests.warm_python import run_python

REPEATED = """
import sys
import cv2, numpy as np
from dlvr_plugin.metrics import tof
cv2.setNumThreads(int(sys.argv[1]))
rng = np.random.default_rng(0)
base = cv2.GaussianBlur(rng.integers(0, 256, (180, 220, 3)).astype(np.uint8), (0, 0), 2)
truth = [np.ascontiguousarray(base[k : k + 151, 2 * k : 2 * k + 195]) for k in (0, 3)]
restored = [cv2.GaussianBlur(frame, (0, 0), 1.5) for frame in truth]
held = []
for size in rng.integers(1, 200000, 30):
    held.append(bytearray(size))  # shifts the addresses of the next arrays
    print(tof(*restored, *truth).hex(), tof(*restored, *truth, norm='absolute').hex())
"""


@pytest.mark.slow
def test_tof_is_bit_exact_across_repeats_and_thread_counts():
    found = set()
    for threads in (1, 2):
        printed = run_python(['-c', REPEATED, threads]).stdout
        assert len(printed.splitlines()) == 30
        found.update(printed.splitlines())
    assert len(found) == 1


def test_evaluation_is_bit_exact_with_multiple_workers_and_caching(tmp_path, moving):
    truth = moving(2, 1, 4)
    restored = [cv2.GaussianBlur(frame, (0, 0), 1.2) for frame in truth]
    for name, frames in (('gt', truth), ('ours', restored)):
        (tmp_path / name / 'a').mkdir(parents=True)
        for index, frame in enumerate(frames):
            cv2.imwrite(str(tmp_path / name / 'a' / f'{index:08d}.png'), frame)
    expected = [tof(*restored[t - 1 : t + 1], *truth[t - 1 : t + 1]) for t in range(1, len(truth))]
    for num_workers in (0, 1, 0):  # the last run reads from the journal
        run = EvaluationRun(
            ClipReader(tmp_path / 'gt'),
            {'ours': ClipReader(tmp_path / 'ours')},
            metrics=('tof',),
            protocol=Protocol(skip_frames=0),
            num_workers=num_workers,
            journal=tmp_path / f'journal{num_workers}.jsonl',
        )
        assert run.run()['methods']['ours']['clips']['a']['frames']['tof'] == [None, *expected]
