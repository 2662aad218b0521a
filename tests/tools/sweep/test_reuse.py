import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InUseError
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside, lock_inside
from dlvr_plugin.tools.sweep.cases import make_plan
from dlvr_plugin.tools.sweep.recorded_runs import find_reusable, reuse
from dlvr_plugin.tools.sweep.run_state import is_trained
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.tools.sweep.tiny import write_tiny_sweep


def sweep_named(name, clip_root, *forced, **changes):
    return make_plan(read_sweep_file(write_tiny_sweep(clip_root, name=name, **changes), forced), clip_root).sweep


def finish(sweep, *cases):
    """Create the output files of finished training runs for the given cases, or for all cases if none are given."""
    for case, run in sweep.runs():
        if run.trains and (not cases or case.name in cases):
            folder = sweep.experiment_folder(run)
            files = [f'training_states/{run.options["train"]["total_iter"]}.state', 'models/net_g_latest.pth']
            for file in [*files, 'models/net_t_latest.pth']:
                (folder / file).parent.mkdir(parents=True, exist_ok=True)
                (folder / file).write_text(run.name)
            sweep.tb_folder(run).mkdir(parents=True)
            (sweep.tb_folder(run) / 'events').write_text(run.name)


def found(sweep, other):
    return {run.name: source.name for run, _, source in find_reusable(sweep, [other])}


@pytest.fixture
def finished(clip_root):
    sweep = sweep_named('old', clip_root)
    finish(sweep)
    return sweep


def test_runs_with_identical_options_match_regardless_of_name(clip_root, finished):
    cases = {'All layers': {}, 'Third': {'options': {'train.discriminative_opt.layers': [3]}}}
    sweep = sweep_named('new', clip_root, 'seeds=[0,2]', cases=cases, reference=None)
    assert found(sweep, finished) == {
        'new_pretrain_shared': 'old_pretrain_shared',
        'new_init_t_shared': 'old_init_t_shared',
        'new_All-layers_seed0': 'old_Ours_seed0',
    }


def test_changed_prerequisite_prevents_reuse_of_dependent_runs(clip_root, finished):
    sweep = sweep_named('new', clip_root, 'before:init_t:options:train:init_t_iters=1')
    assert found(sweep, finished) == {'new_pretrain_shared': 'old_pretrain_shared'}


def test_reuse_copies_only_finished_runs_and_never_overwrites(clip_root):
    old, new = sweep_named('old', clip_root), sweep_named('new', clip_root)
    finish(old, 'pretrain', 'init_t', 'Ours')
    kept = new.experiment_folder(new.cases[1].runs[0])
    kept.mkdir(parents=True)
    assert set(found(new, old)) == {'new_pretrain_shared', 'new_init_t_shared', 'new_Ours_seed1'}
    for run, other, source in find_reusable(new, [old]):
        reuse(new, run, other, source)
        assert is_trained(new, run)
        assert (new.experiment_folder(run) / 'models/net_g_latest.pth').read_text() == source.name
        assert (new.tb_folder(run) / 'events').read_text() == source.name
    assert list(kept.iterdir()) == []
    assert found(new, old) == {}


def test_reuse_fails_if_target_run_is_locked(clip_root, finished):
    sweep = sweep_named('new', clip_root)
    run, other, source = next(find_reusable(sweep, [finished]))
    folder = sweep.experiment_folder(run)
    with FolderLock(lock_beside(folder), folder), pytest.raises(InUseError):
        reuse(sweep, run, other, source)
    assert not folder.exists()


def test_dry_run_lists_reusable_runs(clip_root, finished, capsys, monkeypatch, host_log):
    write_sweep(finished)
    file = str(write_tiny_sweep(clip_root, name='new'))
    monkeypatch.setenv('DLVR_ROOT', str(clip_root))
    assert main(['sweep', 'run', file, '--dry-run', '--reuse', 'old']) == 0
    out = capsys.readouterr().out
    assert 'next: copy old_pretrain_shared' in out
    assert ' 0 iterations' in out
    assert main(['sweep', 'run', file, '--dry-run', '--reuse', 'odl']) == 1
    assert "'odl' does not exist" in host_log[-1]


def test_reuse_replaces_the_curves_of_a_deleted_experiment(clip_root, finished):
    sweep = sweep_named('new', clip_root)
    run, other, source = next(find_reusable(sweep, [finished]))
    sweep.tb_folder(run).mkdir()
    reuse(sweep, run, other, source)
    assert (sweep.tb_folder(run) / 'events').read_text() == source.name


def test_second_task_of_a_job_array_is_pointed_to_the_cluster_flag(clip_root, monkeypatch, host_log):
    folder = sweep_named('old', clip_root).folder
    folder.mkdir(parents=True)
    monkeypatch.setenv('DLVR_ROOT', str(clip_root))
    with FolderLock(lock_inside(folder), folder):
        assert main(['sweep', 'run', str(write_tiny_sweep(clip_root, name='old'))]) == 1
    assert '--cluster slurm' in host_log[-1]
