"""The fork server for tests with subprocesses. A process can have only one, so all tests share its modules."""

import multiprocessing
import sys

import torch

CONTEXT = multiprocessing.get_context('spawn' if sys.platform == 'win32' else 'forkserver')
PRELOADED = [
    'tests.runs.training.runs',
    'tests.cli.test_restore_command',
    'tests.tools.sweep.test_sweep_runs',
    'tests.tools.survey.test_killed_server',
    'dlvr_plugin.train',
    'dlvr_plugin.cli.restore_flags',
    'tests.preloaded',
]
if sys.platform != 'win32':
    CONTEXT.set_forkserver_preload(PRELOADED)


def run_two_ranks(function, *args):
    """Call ``function(rank, *args)`` in two processes, and raise an error if either fails."""
    torch.multiprocessing.start_processes(function, args, nprocs=2, start_method=CONTEXT.get_start_method())
