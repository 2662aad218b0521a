"""Runs Python commands in new processes that have already imported PyTorch, which saves four seconds per command.

A server imports only third-party libraries and forks for each command. BasicSR and the plugin are imported by the
command itself, from its own ``PYTHONPATH``. Tests of interpreter startup pass ``warm=False``.
"""

import atexit
import functools
import importlib
import importlib.util
import json
import os
import runpy
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

PRELOADED = ('torch', 'torchvision', 'cv2', 'scipy.stats', 'pydantic', 'av', 'torch.utils.cpp_extension')


def run_python(words, *, cwd=None, env=None, timeout=300, warm=True):
    """Run ``python WORDS``, and return its exit code and its output as ``subprocess.run`` does."""
    words = list(map(str, words))
    if not warm or not hasattr(os, 'fork'):
        return subprocess.run(
            [sys.executable, *words], cwd=cwd, env=env, capture_output=True, text=True, timeout=timeout, check=False
        )
    with tempfile.TemporaryDirectory() as folder:
        outputs = [Path(folder, name) for name in ('stdout', 'stderr')]
        job = [words, str(cwd or Path.cwd()), dict(env or os.environ), list(map(str, outputs)), timeout]
        server = _server()
        server.stdin.write(json.dumps(job) + '\n')
        server.stdin.flush()
        code = int(server.stdout.readline())
        return subprocess.CompletedProcess(words, code, *(path.read_text(errors='replace') for path in outputs))


def run_shell(command):
    """Run a Bash command and check that it succeeds. Its calls of ``python`` and ``dlvr`` go to ``run_python``."""
    functions = """
        python() { { printf '%s\\0' "$PWD" "$@"; echo; } >&3; read -r code; return "$code"; }
        dlvr() { python -m dlvr_plugin.cli "$@"; }
        export -f python dlvr; exec 3>&1 >&2
    """
    pipes = {'stdin': subprocess.PIPE, 'stdout': subprocess.PIPE}
    with subprocess.Popen(['bash', '-c', functions + command], text=True, **pipes) as shell:
        for line in shell.stdout:
            cwd, *words, _ = line.split('\0')
            done = run_python(words, cwd=cwd)
            sys.stderr.write(done.stdout + done.stderr)
            print(done.returncode, file=shell.stdin, flush=True)
    assert shell.returncode == 0, command


@functools.cache
def _server():
    environment = {**os.environ, 'OMP_NUM_THREADS': '1', 'PYTHONPATH': ''}
    pipes = {'stdin': subprocess.PIPE, 'stdout': subprocess.PIPE}
    return subprocess.Popen([sys.executable, __file__], env=environment, text=True, **pipes)


def _next_job():
    """Serve until the test process exits. This returns only in a forked child, with the job to run."""
    del sys.path[0]  # the tests folder
    for name in PRELOADED:
        importlib.import_module(name)
    # Loaded by path, because the package itself must remain unimported.
    runpy.run_path(str(Path(__file__).parents[1] / 'dlvr_plugin/core/program.py'))['freeze_objects']()
    for line in sys.stdin:
        if (child := os.fork()) == 0:
            return json.loads(line)
        os.write(1, f'{os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])}\n'.encode())
    os._exit(0)


def _run(words, cwd, environment, outputs, timeout):
    for stream, path in enumerate([os.devnull, *outputs]):
        os.dup2(os.open(path, os.O_RDWR | os.O_CREAT), stream)
    signal.alarm(timeout)
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(environment)
    sys.orig_argv = [sys.executable, *words]
    sys.path[:0] = filter(None, environment.get('PYTHONPATH', '').split(os.pathsep))
    sys.modules.pop('sitecustomize', None)
    if importlib.util.find_spec('sitecustomize'):
        importlib.import_module('sitecustomize')
    is_script = words[0] not in ('-c', '-m')
    sys.path.insert(0, str(Path(words[0]).absolute().parent) if is_script else cwd)
    sys.argv = words if is_script else [words[0], *words[2:]]
    if is_script:
        runpy.run_path(words[0], run_name='__main__')
    elif words[0] == '-m':
        runpy.run_module(words[1], run_name='__main__', alter_sys=True)
    else:
        exec(words[1], {'__name__': '__main__'})


def _exit_without_teardown():
    """Skip freeing PyTorch's modules, which takes longer than many commands. Other exit handlers have already run."""
    if has_succeeded:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(0)


if __name__ == '__main__':
    has_succeeded = False
    atexit.register(_exit_without_teardown)
    try:
        _run(*_next_job())
    except SystemExit as stop:
        if stop.code:
            raise
    has_succeeded = True
