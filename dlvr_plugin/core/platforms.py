"""Cross-platform utilities for files, consoles, processes and memory on Linux, Windows and macOS.

This module does not import PyTorch, so commands can use it before they parse their arguments.
"""

import codecs
import contextlib
import ctypes
import io
import os
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path, PurePosixPath
from typing import Any

IS_WINDOWS = sys.platform == 'win32'
FORKS_WORKERS = sys.platform == 'linux'
"""True if worker processes are forked. Otherwise, each worker starts a new interpreter and imports PyTorch again."""

FORBIDDEN_IN_NAMES = '<>:"|?*' if IS_WINDOWS else ''

_MAX_SPAWNED_WORKERS = 4
_OPEN_FILE_SECONDS = 3.0  # virus scanners and search indexers open new files for a moment
_OPEN_FILE_ERRORS = (5, 32, 33)  # ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION, ERROR_LOCK_VIOLATION
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_MMAP_MAX = -1, -3, -4  # see mallopt(3)
_LARGEST_TRIM_THRESHOLD, _LARGEST_MMAP_THRESHOLD = 2**31 - 1, 2**25  # the C library rejects larger values
_CGROUP_FILES = (  # the mount point, the limit, the usage, and the reclaimable cache in memory.stat
    ('sys/fs/cgroup', 'memory.max', 'memory.current', 'inactive_file'),
    ('sys/fs/cgroup/memory', 'memory.limit_in_bytes', 'memory.usage_in_bytes', 'total_inactive_file'),
)


# Files


class FileInUseError(OSError):
    """Raised on Windows if a file cannot be replaced, renamed or deleted because another program has it open."""


def retry_if_open(action: Callable[[], object], path: Path) -> None:
    """Run a function that replaces, renames or deletes ``path``, retrying briefly if the file is in use on Windows.

    Raises:
        FileInUseError: If the file, or a file in the folder, is still open after a few seconds.
    """
    deadline = time.monotonic() + _OPEN_FILE_SECONDS
    while True:
        try:
            action()
            return
        except OSError as error:
            if getattr(error, 'winerror', None) not in _OPEN_FILE_ERRORS:
                raise
            if time.monotonic() > deadline:
                raise FileInUseError(
                    f'{path} {"contains a file that is" if path.is_dir() else "is"} open in another program, or is '
                    'read-only. Close that program, then run the same command again. Saved progress is not lost.'
                ) from error
        time.sleep(_OPEN_FILE_SECONDS / 30)


def rename(source: Path, target: Path) -> None:
    """Rename a file or folder atomically, replacing an existing file. See ``retry_if_open`` for the errors."""
    retry_if_open(lambda: source.replace(target), target if target.exists() else source)


def relative_path(path: Path, start: Path) -> str:
    """Return ``path`` relative to ``start`` with forward slashes, or the absolute path if their drives differ."""
    try:
        return Path(os.path.relpath(path.resolve(), start.resolve())).as_posix()
    except ValueError:
        return path.resolve().as_posix()


# Consoles


def set_up_console() -> None:
    """Write redirected output as UTF-8 instead of the locale's code page, and enable ANSI styles on Windows."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name != 'utf-8':
            keeps_encoding = stream.isatty() or 'PYTHONIOENCODING' in os.environ
            stream.reconfigure(encoding=None if keeps_encoding else 'utf-8', errors='backslashreplace')
    if IS_WINDOWS:
        import colorama

        colorama.just_fix_windows_console()


def format_command(*words: object) -> str:
    """Join arguments into a command line, quoted for cmd.exe and PowerShell on Windows and for sh elsewhere."""
    if not IS_WINDOWS:
        return shlex.join(map(str, words))
    quoted = (subprocess.list2cmdline([str(word)]) for word in words)
    # list2cmdline quotes only for whitespace, but these characters are also special to the two shells.
    return ' '.join(f'"{word}"' if '"' not in word and set(word) & set("&|<>^(){};,'") else word for word in quoted)


# Processes


def default_num_workers() -> int:
    """Return the default number of workers: one per CPU core, capped at four if workers are spawned, not forked."""
    cores = os.cpu_count() or 1
    return cores if FORKS_WORKERS else min(cores, _MAX_SPAWNED_WORKERS)


def start_in_new_group(command: Any, **options: Any) -> 'subprocess.Popen[bytes]':
    """Start a subprocess in a new process group, so that it does not receive Ctrl-C from the terminal.

    ``options`` are passed to ``subprocess.Popen``.
    """
    if sys.platform == 'win32':
        return subprocess.Popen(command, creationflags=subprocess.CREATE_NEW_PROCESS_GROUP, **options)
    return subprocess.Popen(command, start_new_session=True, **options)


def request_stop(process: 'subprocess.Popen[bytes]') -> None:
    """Ask a process started by ``start_in_new_group`` to exit gracefully (SIGTERM, or Ctrl-Break on Windows)."""
    if sys.platform == 'win32':
        # Without a console, the process can only be killed. CPython reports this as either exception.
        with contextlib.suppress(OSError, SystemError):
            process.send_signal(signal.CTRL_BREAK_EVENT)
            return
    process.terminate()


def wait_for_exit(pid: int) -> None:
    """Block until a child process exits, without reaping it. This is safe to call from a signal handler."""
    import psutil

    with contextlib.suppress(psutil.NoSuchProcess):
        process = psutil.Process(pid)
        while process.is_running() and process.status() != psutil.STATUS_ZOMBIE:
            time.sleep(0.05)


@contextlib.contextmanager
def ctrl_c_hidden_from_children() -> Iterator[None]:
    """Block SIGINT in child processes started inside this context, so that only the parent handles Ctrl-C.

    This has no effect on Windows, which has no signal masks. Workers on Windows ignore Ctrl-C only after startup.
    """
    if sys.platform == 'win32':
        yield
        return
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)


def accept_sigterm_only_from_parent() -> None:
    """Ignore SIGTERM unless it comes from the parent process. This has an effect only on Linux."""
    if sys.platform == 'linux':
        parent = os.getppid()

        def wait() -> None:
            while signal.sigwaitinfo({signal.SIGTERM}).si_pid != parent:
                pass
            os._exit(0)

        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        threading.Thread(target=wait, daemon=True).start()


@contextlib.contextmanager
def keeping_priority() -> Iterator[None]:
    """Undo any change of the scheduling policy, for the calling thread and for the threads that the block starts."""
    tasks = Path('/proc/self/task')
    if sys.platform != 'linux' or not tasks.is_dir():
        yield
        return
    policy, priority = os.sched_getscheduler(0), os.sched_getparam(0)
    others = set(os.listdir(tasks)) - {str(threading.get_native_id())}
    try:
        yield
    finally:
        for thread in map(int, set(os.listdir(tasks)) - others):
            with contextlib.suppress(OSError):  # the thread may have exited
                if os.sched_getscheduler(thread) != policy:
                    os.sched_setscheduler(thread, policy, priority)


# GPUs


def has_nvidia_driver() -> bool:
    """Return True if an NVIDIA driver is installed, whether or not PyTorch can use it."""
    return Path('/proc/driver/nvidia/version').exists() or shutil.which('nvidia-smi') is not None


def enable_mps_fallback() -> None:
    """Enable the CPU fallback for operators that MPS does not support. Call this before importing PyTorch."""
    if sys.platform == 'darwin':
        os.environ.setdefault('PYTORCH_ENABLE_MPS_FALLBACK', '1')


# Memory


def available_memory() -> int:
    """Return the available memory in bytes, excluding swap and respecting container or job (cgroup) limits."""
    import psutil

    release_freed_memory()  # it would count as occupied
    return min([int(psutil.virtual_memory().available), *cgroup_headroom()])


def cgroup_headroom(root: Path = Path('/')) -> Iterator[int]:
    """Yield the remaining memory in bytes for each cgroup that limits this process, including parent cgroups."""
    try:
        lines = (root / 'proc/self/cgroup').read_text(encoding='utf-8').splitlines()
    except OSError:
        return
    for _, controllers, path in (line.split(':', 2) for line in lines):
        if controllers and 'memory' not in controllers.split(','):
            continue
        mount, limit_file, usage_file, cache = _CGROUP_FILES[bool(controllers)]  # version 2 lists no controllers
        group = PurePosixPath(path.lstrip('/'))
        for folder in (root / mount / each for each in (group, *group.parents)):
            with contextlib.suppress(OSError, ValueError):  # the group is not visible, or its limit is 'max'
                limit, usage = (int((folder / name).read_bytes()) for name in (limit_file, usage_file))
                counters = dict(line.split() for line in (folder / 'memory.stat').read_text('ascii').splitlines())
                yield max(limit - usage + int(counters.get(cache, 0)), 0)


def peak_memory() -> float | None:
    """Return the peak resident memory of this process in MiB, or None if the platform does not report it."""
    if sys.platform == 'win32':
        import psutil

        return float(psutil.Process().memory_info().peak_wset) / 2**20
    import resource

    with contextlib.suppress(OSError, IndexError):  # on Linux, getrusage would include the peak of the parent process
        return int(Path('/proc/self/status').read_text().partition('VmHWM:')[2].split()[0]) / 2**10
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak / (2**20 if sys.platform == 'darwin' else 2**10)  # bytes on macOS, otherwise KiB


def measure_added_memory(action: Callable[[], object], in_use: Callable[[], int] | None = None) -> int:
    """Run a function and return its peak memory usage in bytes, relative to the usage before the call.

    ``in_use`` returns the current usage in bytes, and defaults to this process's resident memory.
    """
    import psutil

    is_exact = in_use is None and _reset_peak_memory()
    read = in_use or (lambda: int(psutil.Process().memory_info().rss))
    peak = before = read()
    if is_exact:
        action()
        return int((peak_memory() or 0) * 2**20) - before
    done = threading.Event()

    def sample() -> None:
        nonlocal peak
        while not done.wait(0.001):
            peak = max(peak, read())

    sampler = threading.Thread(target=sample, daemon=True)
    sampler.start()
    try:
        action()
    finally:
        done.set()
        sampler.join()
    return max(peak, read()) - before


def _reset_peak_memory() -> bool:
    """Release freed memory and reset the peak memory counter. Return False if the system does not support this."""
    if sys.platform != 'linux':
        return False
    release_freed_memory()
    try:
        Path('/proc/self/clear_refs').write_text('5')
    except OSError:
        return False
    return True


def keep_freed_memory(*, any_size: bool = False) -> None:
    """Configure the glibc allocator to reuse freed memory. This has no effect with other C libraries.

    By default, glibc returns the memory of large tensors to the operating system, which causes page faults in every
    training step and for every frame during inference. Tensors larger than 32 MiB are only affected with ``any_size``,
    which suits inference because every frame allocates the same sizes.
    """
    mallopt = getattr(ctypes.CDLL(None), 'mallopt', None) if sys.platform == 'linux' else None
    if mallopt is not None:
        mallopt(_M_MMAP_THRESHOLD, _LARGEST_MMAP_THRESHOLD)
        mallopt(_M_TRIM_THRESHOLD, _LARGEST_TRIM_THRESHOLD)
        mallopt(_M_MMAP_MAX, 0 if any_size else 2**16)  # the latter is the default


def release_freed_memory() -> None:
    """Return the memory that the glibc allocator keeps for reuse to the operating system."""
    if sys.platform == 'linux' and (trim := getattr(ctypes.CDLL(None), 'malloc_trim', None)):
        trim(0)
