"""The fork server for tests that kill runs. A process can have only one, so all tests share its preloaded modules."""

import multiprocessing
import sys

CONTEXT = multiprocessing.get_context('spawn' if sys.platform == 'win32' else 'forkserver')
PRELOADED = [
    'tests.training.runs',
    'tests.cli.test_restore_command',
    'tests.sweep.test_sweep_runs',
    'tests.survey.test_killed_server',
    'dlvr_plugin.train',
    'dlvr_plugin.cli.restore_flags',
    'dlvr_plugin.cli.sweep.run',
    'dlvr_plugin.cli.sweep.measure',
]
if sys.platform != 'win32':
    CONTEXT.set_forkserver_preload(PRELOADED)
