"""The fork server for tests that kill runs. A process can have only one, so all tests share its preloaded modules."""

import multiprocessing

CONTEXT = multiprocessing.get_context('forkserver')
CONTEXT.set_forkserver_preload(
    [
        'tests.training.runs',
        'tests.cli.test_restore_command',
        'tests.sweep.test_sweep_runs',
        'tests.survey.test_killed_server',
        'dlvr_plugin.train',
        'dlvr_plugin.cli.restore_flags',
        'dlvr_plugin.cli.sweep.run',
        'dlvr_plugin.cli.sweep.measure',
    ]
)
