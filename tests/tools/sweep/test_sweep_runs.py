"""End-to-end tests that a sweep gives identical results whether it is uninterrupted, killed or preempted."""

import glob
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
import traceback
from importlib.util import find_spec
from pathlib import Path

import pytest

from dlvr_plugin import train
from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from dlvr_plugin.tools.sweep import scheduler
from dlvr_plugin.tools.sweep.sweep_folder import read_sweep
from tests.conftest import make_clip
from tests.forkserver import CONTEXT
from tests.helpers import make_lq, read_options, write_options
from tests.tools.sweep.tiny import NAME, write_tiny_sweep

pytestmark = pytest.mark.slow

# The fork server imports everything once, so each command starts quickly.
_TIMEOUT = 400


def start(root, *flags, forks=True, folder=None):
    """Start ``dlvr sweep run`` on ``root/sweep.yml`` in a new process.

    Args:
        root: Output root, which also contains the sweep file.
        *flags: Additional command-line arguments.
        forks: Whether to fork the sweep's commands with modules preloaded instead of starting new interpreters.
        folder: Working directory, or None to use the current directory.
    """
    process = CONTEXT.Process(target=_run, args=(root, flags, forks, folder))
    process.start()
    return process


def finish(process):
    process.join(_TIMEOUT)
    assert not process.is_alive()
    return process.exitcode


class ForkedCommand:
    """A ``Popen`` replacement that forks. The child behaves like a new process, except that modules are preloaded."""

    def __init__(self, command, *, stdin, stdout, stderr, env):
        program, flag, module, *words = command
        assert (program, flag) == (sys.executable, '-m')
        assert (stdin, stderr) == (subprocess.DEVNULL, subprocess.STDOUT)
        self.pid = os.fork()
        if self.pid:
            return
        code = 1
        try:
            os.setsid()
            for stream in (1, 2):
                os.dup2(stdout.fileno(), stream)
            os.closerange(3, 4096)  # including the sweep's lock files
            signal.signal(signal.SIGINT, signal.default_int_handler)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            os.environ.clear()
            os.environ.update(env)
            code = {'dlvr_plugin.train': train.main, 'dlvr_plugin.cli': main}[module](words)
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)

    def poll(self):
        pid, status = os.waitpid(self.pid, os.WNOHANG)
        return os.waitstatus_to_exitcode(status) if pid else None

    def terminate(self):
        os.kill(self.pid, signal.SIGTERM)


def _run(root, flags, forks, folder):
    if folder is not None:
        os.chdir(folder)
    if forks:
        scheduler.start_in_new_group = ForkedCommand
    os.environ.update(DLVR_ROOT=str(root), OMP_NUM_THREADS='1', MKL_NUM_THREADS='1')
    out = os.open(root / 'out.txt', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for stream in (1, 2):
        os.dup2(out, stream)
    raise SystemExit(main(['sweep', 'run', str(root / 'sweep.yml'), *flags]))


def children_of(pid):
    try:
        return [int(each) for each in Path(f'/proc/{pid}/task/{pid}/children').read_text().split()]
    except FileNotFoundError:
        return []


def values_in(root):
    """Return the per-frame scores and frame hashes of each evaluated run."""
    found = {}
    for path in sorted((root / 'sweeps' / NAME / 'measured').glob('*/metrics.json')):
        content = json.loads(path.read_text())
        ((method, entry),) = content['methods'].items()
        found[path.parent.name] = (method, entry['mean'], entry['clips'])
    return found


@pytest.fixture(scope='module')
def clips(tmp_path_factory):
    root = tmp_path_factory.mktemp('clips')
    for index in range(2):
        make_clip(root / 'GT' / f'{index:03d}', 7, (64, 80), seed=index)
    make_lq(root / 'GT', root / 'X4')
    return root


def root_for(clips, root):
    root.mkdir()
    shutil.copy(write_tiny_sweep(clips), root / 'sweep.yml')
    return root


@pytest.fixture(scope='module')
def undisturbed(clips, tmp_path_factory):
    """Run an uninterrupted sweep with four cases, two seeds and two parallel jobs."""
    root = root_for(clips, tmp_path_factory.mktemp('undisturbed') / 'root')
    assert finish(start(root, '--jobs', '2')) == 0, (root / 'out.txt').read_text()
    return root


def test_sweep_evaluates_each_run_exactly_once(undisturbed):
    sweep = read_sweep(undisturbed / 'sweeps' / NAME)
    values = values_in(undisturbed)
    measured = [run.name for case, run in sweep.runs() if run.test is not None]
    assert sorted(values) == sorted(measured)
    assert len(measured) == 7
    assert values['tiny_w-o-content-loss_seed1'][0] == 'w/o content loss'
    means = [tuple(mean.values()) for _, mean, _ in values.values()]
    assert len(set(means)) == 7  # every run gives a different result
    before = {
        path: path.stat().st_mtime_ns for path in undisturbed.rglob('*') if path.is_file() and path.name != 'out.txt'
    }
    assert finish(start(undisturbed)) == 0
    after = {path: path.stat().st_mtime_ns for path in before}
    changed = [path.name for path in before if before[path] != after[path]]
    assert changed == ['sweep.json']  # no work is repeated


def test_all_checkpoints_are_evaluated_and_the_final_one_only_once(clips, undisturbed, tmp_path):
    shutil.copy(write_tiny_sweep(clips, seeds=[0]), tmp_path / 'sweep.yml')
    flags = ('--only', 'Ours', '--force_yml', 'measure:checkpoints=all')
    assert finish(start(tmp_path, *flags)) == 0, (tmp_path / 'out.txt').read_text()
    folder = tmp_path / 'sweeps' / NAME
    files = [folder / f'measured/tiny_Ours_seed0/{iteration}/metrics.json' for iteration in (2, 4, 6)]
    means = [json.loads(file.read_text())['methods']['Ours']['mean'] for file in files]
    assert len({mean['psnr'] for mean in means}) == 3
    assert means[-1] == values_in(undisturbed)['tiny_Ours_seed0'][1]
    final = folder / 'measured/tiny_Ours_seed0/metrics.json'
    assert read_evaluation(files[-1]) == read_evaluation(final)  # the copy is in another folder
    assert not any(Path(json.loads(file.read_text())['gt_root']).is_absolute() for file in (*files, final))
    restored = sorted(path.stem for path in folder.glob('options/test/tiny_Ours*'))
    assert restored == ['tiny_Ours_seed0', 'tiny_Ours_seed0_2', 'tiny_Ours_seed0_4']
    # The stored final scores do not apply to an earlier checkpoint that a user copies over the final one.
    models = tmp_path / 'experiments/tiny_Ours_seed0/models'
    shutil.copy(models / 'net_g_2.pth', models / 'net_g_latest.pth')
    files[0].unlink()
    assert finish(start(tmp_path, *flags)) == 0, (tmp_path / 'out.txt').read_text()
    assert json.loads(files[0].read_text())['methods']['Ours']['mean'] == means[0]


def test_sweep_evaluates_a_flat_folder_of_images(clips, tmp_path):
    (tmp_path / 'photos').mkdir()
    for name, clip in (('baby', '000'), ('bird', '001')):
        shutil.copy(clips / 'GT' / clip / '00000000.png', tmp_path / 'photos' / f'{name}.png')
    measure = {'test': str(tmp_path / 'test.yml'), 'metrics': ['psnr'], 'protocol': {'skip_frames': 0}}
    shutil.copy(write_tiny_sweep(clips, measure=measure), tmp_path / 'sweep.yml')
    test = read_options(clips / 'test.yml')
    photos = {'name': 'photos', 'type': 'ClipTestDataset', 'dataroot_gt': str(tmp_path / 'photos')}
    test['datasets']['test'] = {**photos, 'degradation': 'BI', 'num_frame': 3, 'padding': 'replicate'}
    write_options(test, tmp_path / 'test.yml')
    assert finish(start(tmp_path, '--only', 'Pretrained')) == 0, (tmp_path / 'out.txt').read_text()
    assert [sorted(scores) for _, _, scores in values_in(tmp_path).values()] == [['baby', 'bird']]


def test_repeatedly_killed_sweep_matches_uninterrupted_sweep(clips, undisturbed, tmp_path):
    root, draw = root_for(clips, tmp_path / 'root'), random.Random(0)
    flags = ('--only', 'Pretrained', 'Ours', '--jobs', '2')

    def progress():
        patterns = ('experiments/*/training_states/*.state', 'sweeps/*/measured/*/*.json', 'sweeps/*/measured/*/.lock')
        # Unlike Path.glob, this tolerates a folder that the sweep removes during the search.
        return sum(len(glob.glob(pattern, root_dir=root)) for pattern in patterns)

    codes = []
    for kill in range(5):
        process, reached = start(root, *flags), progress() + draw.randint(1, 3)
        deadline = time.monotonic() + _TIMEOUT
        while progress() < reached and process.is_alive():
            assert time.monotonic() < deadline
            time.sleep(0.02)
        time.sleep(draw.random() / 4)
        children = children_of(process.pid)
        process.kill()
        for child in children if kill % 2 else ():  # otherwise they keep running, and the next sweep waits for them
            os.kill(child, signal.SIGKILL)
        codes.append(finish(process))
    assert set(codes) <= {-signal.SIGKILL, 0}
    assert codes.count(-signal.SIGKILL) > 2  # most kills happened before the sweep finished
    assert finish(start(root, *flags)) == 0, (root / 'out.txt').read_text()
    values, expected = values_in(root), values_in(undisturbed)
    assert sorted(values) == ['tiny_Ours_seed0', 'tiny_Ours_seed1', 'tiny_Pretrained_shared']
    assert values == {name: expected[name] for name in values}


def test_reusing_runs_skips_training_and_preserves_results(clips, undisturbed, tmp_path):
    root = root_for(clips, tmp_path / 'root')
    flags = ('--only', 'Pretrained', 'Ours', '--reuse', str(undisturbed / 'sweeps' / NAME))
    assert finish(start(root, *flags)) == 0, (root / 'out.txt').read_text()
    assert not any('dlvr_plugin.train' in path.read_text() for path in root.glob('sweeps/*/logs/*.log'))
    values, expected = values_in(root), values_in(undisturbed)
    assert values == {name: expected[name] for name in values}
    assert len(values) == 3
    assert 'nothing to reuse' not in (root / 'out.txt').read_text()
    assert finish(start(root, *flags)) == 0
    assert 'nothing to reuse' in (root / 'out.txt').read_text()


@pytest.mark.skipif(find_spec('submitit') is None, reason='submitit is not installed')
def test_preempted_job_is_requeued_and_gives_identical_results(undisturbed, tmp_path):
    """Commands start as new interpreters, from a directory that contains a different ``dlvr_plugin`` package."""
    other = tmp_path / 'other'
    (other / 'dlvr_plugin').mkdir(parents=True)
    (other / 'dlvr_plugin/__init__.py').write_text('raise RuntimeError("another checkout")')
    root, name = tmp_path / 'root', 'tiny_Ours_seed0'
    shutil.copytree(undisturbed, root)
    for folder in ('experiments', 'results', f'sweeps/{NAME}/measured'):
        shutil.rmtree(root / folder / name)
    log = root / f'sweeps/{NAME}/logs/{name}.log'
    log.unlink()
    folder = other if sys.version_info >= (3, 11) else None
    process = start(root, '--only', 'Ours', '--cluster', 'local', forks=False, folder=folder)
    deadline = time.monotonic() + _TIMEOUT
    while not (root / 'experiments' / name / 'training_states/2.state').exists():
        assert time.monotonic() < deadline
        assert process.is_alive()
        time.sleep(0.02)
    (controller,) = children_of(process.pid)
    (job,) = children_of(controller)
    os.kill(job, signal.SIGUSR2)  # the signal that clusters send before preemption
    assert finish(process) == 0, (root / 'out.txt').read_text()
    assert 'Resuming training from iteration' in log.read_text()
    assert values_in(root) == values_in(undisturbed)


def test_sweep_reports_error_and_log_path_for_failed_run(undisturbed, tmp_path):
    root = tmp_path / 'root'
    shutil.copytree(undisturbed, root)
    name = 'tiny_Layer-1_seed0'
    shutil.rmtree(root / 'sweeps' / NAME / 'measured' / name)
    (root / 'experiments' / name / 'models/net_g_latest.pth').write_bytes(b'no network')
    assert finish(start(root)) == 1
    text = (root / 'out.txt').read_text()
    (line,) = (line for line in text.splitlines() if f'{name} failed with exit code 1' in line)
    assert 'net_g_latest.pth cannot be read' in line
    assert 'net_g_latest.pth' in line
    assert f'logs/{name}.log' in text
