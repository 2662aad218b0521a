"""Runs the cases with one version of the plugin, or without the plugin."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from corpus import CHECKOUT, Case
from outcomes import Outcome, list_files, read_outcome


class Runner:
    """Runs cases in temporary folders under ``work``. It starts each worker process when a case first needs it."""

    def __init__(self, work: Path, stack: ExitStack) -> None:
        self._work, self._stack = work, stack
        self._workers: dict[str, subprocess.Popen[str]] = {}

    def run(self, case: Case, tree: Path | None, *, is_fresh: bool) -> Outcome | None:
        """Return the outcome of a case, or None if the version does not have it.

        Args:
            case: The function that writes the inputs.
            tree: The source tree of the plugin, or None for unpatched BasicSR.
            is_fresh: Import BasicSR and the plugin in each command. This is slower, but a fork requires it.
        """
        with tempfile.TemporaryDirectory(dir=self._work) as name:
            folder, codes = Path(name), []
            (folder / 'datasets').symlink_to(self._work / 'datasets')
            (folder / 'options').symlink_to((tree or CHECKOUT) / 'options')
            if (commands := case(folder, tree or CHECKOUT)) is None:
                return None
            inputs, plugin = list_files(folder), str(tree or '')
            worker = self._worker('' if is_fresh else plugin)
            for module, *words in commands:
                print(json.dumps([name, plugin, module, words]), file=worker.stdin, flush=True)
                if not (answer := worker.stdout.readline()):
                    sys.exit(f'The worker for {tree or "BasicSR"} does not start. See the error above.')
                codes.append(int(answer))
            return read_outcome(folder, inputs, codes)

    def _worker(self, plugin: str) -> subprocess.Popen[str]:
        if plugin not in self._workers:
            variables = {'PYTHONPATH': plugin, 'OMP_NUM_THREADS': '1', 'CUDA_VISIBLE_DEVICES': '-1'}
            command, pipe = [sys.executable, Path(__file__).with_name('worker.py')], subprocess.PIPE
            process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=os.environ | variables)
            self._workers[plugin] = self._stack.enter_context(process)
        return self._workers[plugin]


def export(commit: str, target: Path) -> Path:
    """Write the package and the option files of a commit into a new folder."""
    archive = target.with_suffix('.tar')
    if subprocess.call(['git', '-C', CHECKOUT, 'archive', '-o', archive, '--', commit, 'dlvr_plugin', 'options']):
        sys.exit(f'Cannot export {commit!r}. Pass the commit or the tag of a release.')
    shutil.unpack_archive(archive, target)
    return target
