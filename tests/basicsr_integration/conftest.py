"""Runs BasicSR's unmodified scripts in a subprocess with the import hook, or in this process."""

import os
import sys
from pathlib import Path

import basicsr
import pytest

from dlvr_plugin.basicsr_integration.hook_files import install_hook
from dlvr_plugin.basicsr_integration.scripts import script_run
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.command import exit_code_of
from tests.helpers import REPOSITORY, write_options
from tests.warm_python import run_python

INSTALLED = Path(basicsr.__file__).parent


@pytest.fixture
def python(tmp_path):
    """Run Python in ``tmp_path``, with the import hook installed in a temporary site folder."""
    site = tmp_path / 'site'
    site.mkdir()
    install_hook(site)
    (site / 'sitecustomize.py').write_text(f'import site; site.addsitedir({str(site)!r})')

    def run(*words, path=(), code=0, warm=True, **variables):
        environment = {name: value for name, value in os.environ.items() if not name.startswith('DLVR_')}
        folders = os.pathsep.join(map(str, (*path, site, REPOSITORY)))
        environment.update(PYTHONPATH=folders, OMP_NUM_THREADS='1', **variables)
        done = run_python(words, cwd=tmp_path, env=environment, warm=warm)
        assert done.returncode == code, (done.stdout + done.stderr)[-4000:]
        return done.stdout + done.stderr

    return run


@pytest.fixture
def pipeline(tmp_path, monkeypatch):
    """Call BasicSR's ``train_pipeline`` or ``test_pipeline`` in this process, to avoid the Python startup time."""

    def run(opt, *flags, root=tmp_path, script=None):
        script = script or ('train' if 'train' in opt else 'test')
        module = sys.modules[f'basicsr.{script}']
        monkeypatch.setattr(sys, 'argv', ['script.py', '-opt', str(write_options(opt, tmp_path / 'run.yml')), *flags])
        try:
            getattr(module, f'{script}_pipeline')(str(root))
        finally:
            script_run.restore_functions(vars(module))

    return run


@pytest.fixture(params=['script', 'dlvr'])
def entry_point(request, pipeline, tmp_path, monkeypatch):
    """Train or test in ``tmp_path`` with BasicSR's script or the ``dlvr`` command, and return the exit code."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))

    def run(opt, *flags):
        if request.param == 'dlvr':
            file = write_options(opt, tmp_path / 'run.yml')
            return main(['train' if 'train' in opt else 'test', '-opt', str(file), *flags])
        try:
            return exit_code_of(lambda: pipeline(opt, *flags))
        except SystemExit as stop:
            return stop.code

    return run
