"""Interrupts dataset builds, and reads their results."""

import os
import shutil
import signal
import tempfile
import threading
import time
from pathlib import Path

import lmdb
from tqdm import tqdm

from dlvr_plugin.data.clips import store_writer
from dlvr_plugin.data.preparation.build import prepare_store


def read_records(root: Path) -> dict[bytes, bytes]:
    """Return all records of an LMDB. A copy is read, because a process can open each LMDB only once."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(root / 'data.mdb', folder)
        with lmdb.open(folder, readonly=True, lock=False) as env, env.begin() as transaction:
            return dict(transaction.cursor())


def read_meta(root: Path) -> list[str]:
    return [(root / name).read_text() for name in ('meta_info.txt', 'meta_info_clips.txt')]


def contents(root: Path):
    """Return the full contents of an LMDB or folder dataset."""
    if root.suffix == '.lmdb':
        return read_records(root), read_meta(root)
    return {path.relative_to(root): path.read_bytes() for path in root.glob('*/*')}


def start_and_kill(root: Path, target: Path, seconds: float, **options) -> bool:
    """Build a dataset in a child process, kill it after ``seconds``, and return True if a partial dataset remains."""
    pid = os.fork()
    if pid == 0:
        tqdm.set_lock(threading.RLock())  # otherwise the kill could leave tqdm's lock held in the parent as well
        prepare_store(root, target, num_workers=2, **options)
        os._exit(0)
    time.sleep(seconds)
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
    return store_writer.partial_path(target).exists()


def kill_often(folder: Path, target: str, number: int, **options) -> int:
    """Kill and resume a dataset build at several points in time, and return how many kills left a partial dataset."""
    start = time.perf_counter()
    prepare_store(folder / 'GT', folder / 'whole' / target, num_workers=2, **options)
    duration = time.perf_counter() - start
    num_partial = 0
    for index in range(number):
        place = folder / str(index) / target
        num_partial += start_and_kill(folder / 'GT', place, duration * (index + 1) / (number + 1), **options)
        if not place.exists():
            prepare_store(folder / 'GT', place, num_workers=index % 3, **options)
        assert contents(place) == contents(folder / 'whole' / target)
    return num_partial
