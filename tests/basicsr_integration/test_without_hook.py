"""The manual's script, which imports the plugin and calls BasicSR's pipelines, works without the import hook."""

import os
import re
import subprocess
import sys

import pytest

from tests.basicsr_integration.script_runs import frames_in, metrics_in, on_reds_lmdb, options_to_test, training_options
from tests.docs.pages import BLOCKS
from tests.helpers import REPOSITORY, write_options

pytestmark = pytest.mark.slow

(SCRIPT,) = (each.code for each in BLOCKS if each.page == 'docs/basicsr.md' and 'train_pipeline' in each.code)
# With -S, Python reads no .pth file, and neither do the workers that it spawns.
WITHOUT_HOOK = (sys.executable, '-S')


def run(folder, *command):
    variables = {name: value for name, value in os.environ.items() if not name.startswith('DLVR_')}
    variables.update(PYTHONPATH=os.pathsep.join([str(REPOSITORY), *filter(None, sys.path)]), OMP_NUM_THREADS='1')
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, timeout=600, check=False)
    return done.returncode, done.stdout + done.stderr


def test_processes_of_this_module_have_no_hook(tmp_path):
    code = 'import sys; print([each for each in sys.modules if "dlvr" in each])'
    assert run(tmp_path, *WITHOUT_HOOK, '-c', code) == (0, '[]\n')


def test_documented_scripts_train_on_two_ranks_and_test(clip_root, tmp_path):
    """BasicSR's launcher makes the workers spawned ones, and only a patched worker can read raw LMDB records."""
    (tmp_path / 'train.py').write_text(SCRIPT)
    (tmp_path / 'test.py').write_text(SCRIPT.replace('train', 'test'))
    opt = training_options(clip_root, 'window')
    on_reds_lmdb(opt, tmp_path)
    write_options(opt, tmp_path / 'train.yml')
    write_options(options_to_test(opt, 'experiments/tiny/models/net_g_latest.pth'), tmp_path / 'test.yml')
    torchrun = ('-m', 'torch.distributed.run', '--standalone', '--local-addr=127.0.0.1', '--nproc-per-node=2')
    command = (*WITHOUT_HOOK, 'train.py', '-opt', 'train.yml', '--launcher', 'pytorch')

    code, trained = run(tmp_path, sys.executable, *torchrun, '--no-python', *command)
    assert code == 0, trained[-4000:]
    assert re.search(r'iter: +4,.*l_g_content', trained)
    assert 'world_size: 2' in next(tmp_path.glob('experiments/tiny/*.log')).read_text('utf-8')

    code, tested = run(tmp_path, *WITHOUT_HOOK, 'test.py', '-opt', 'test.yml')
    assert code == 0, tested[-4000:]
    assert metrics_in(tested) == metrics_in(trained) != []
    assert len(frames_in(tmp_path / 'results')) == 10
