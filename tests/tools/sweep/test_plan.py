from dataclasses import replace

import pytest

from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.options.yaml_reader import OptionsError
from dlvr_plugin.tools.sweep.cases import make_plan
from dlvr_plugin.tools.sweep.check_plan import check_plan
from dlvr_plugin.tools.sweep.recorded_runs import join_recorded
from dlvr_plugin.tools.sweep.run_state import next_step
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.tools.sweep.tiny import write_tiny_sweep


def plan_of(root, *forced, **changes):
    return make_plan(read_sweep_file(write_tiny_sweep(root, **changes), forced), root)


def check(plan):
    check_plan(plan, list(plan.runs))


def line_of(root, text):
    lines = (root / 'sweep.yml').read_text().splitlines()
    return next(number for number, line in enumerate(lines, 1) if text in line)


def test_sweep_and_case_overrides_are_merged_into_base_options(clip_root):
    sweep = plan_of(clip_root).sweep
    assert [run.name for _, run in sweep.runs()] == [
        'tiny_pretrain_shared', 'tiny_init_t_shared', 'tiny_Pretrained_shared', 'tiny_Ours_seed0', 'tiny_Ours_seed1',
        'tiny_w-o-content-loss_seed0', 'tiny_w-o-content-loss_seed1', 'tiny_Layer-1_seed0', 'tiny_Layer-1_seed1',
    ]  # fmt: skip
    run = sweep.cases[3].runs[1]
    assert run.needs == ('tiny_pretrain_shared', 'tiny_init_t_shared')
    assert (run.options['name'], run.options['manual_seed']) == ('tiny_Layer-1_seed1', 1)
    assert run.options['train']['discriminative_opt']['layers'] == [1]
    assert run.options['train']['discriminative_opt']['relation_weight'] == 1.0  # from the base file
    assert run.options['path']['pretrain_network_g'] == 'experiments/tiny_pretrain_shared/models/net_g_latest.pth'
    assert sweep.cases[1].runs[0].options['train']['discriminative_opt']['layers'] == [1, 2, 3, 4]
    pretrained = sweep.cases[0].runs
    assert pretrained[0] is pretrained[1]
    assert (pretrained[0].experiment, pretrained[0].needs) == ('tiny_pretrain_shared', ('tiny_pretrain_shared',))
    assert run.test['path']['pretrain_network_g'] == 'experiments/tiny_Layer-1_seed1/models/net_g_latest.pth'
    assert 'metrics' not in run.test['val']


def test_run_depends_on_pretraining_run_with_same_seed(clip_root):
    before = {'pretrain': {'base': str(clip_root / 'pretrain.yml')}}
    options = {'path.pretrain_network_g': '{pretrain}/models/net_g_latest.pth'}
    sweep = plan_of(clip_root, before=before, options=options).sweep
    assert sweep.cases[1].runs[1].needs == ('tiny_pretrain_seed1',)
    assert [run.name for run in sweep.cases[0].runs.values()] == ['tiny_Pretrained_seed0', 'tiny_Pretrained_seed1']


@pytest.mark.parametrize(('before', 'folder'), [('pretrain', '7'), ('seed', 'experiments/tiny_seed_seed7')])
def test_seed_placeholder_expands_unless_a_run_is_named_seed(clip_root, before, folder):
    changes = {'before': {before: {'base': str(clip_root / 'pretrain.yml')}}, 'cases': {'Ours': {}}, 'seeds': [3, 7]}
    sweep = plan_of(clip_root, options={'path.pretrain_network_g': '{seed}/g.pth'}, **changes).sweep
    assert sweep.cases[0].runs[7].options['path']['pretrain_network_g'] == f'{folder}/g.pth'


def test_grid_axes_expand_to_all_combinations(clip_root):
    axes = {
        'train.discriminative_opt.layers': [[1], [1, 2]],
        'loss': {'L1': {'train.pixel_opt': {'type': 'L1Loss', 'loss_weight': 2}}, 'Huber': {}},
    }
    sweep = plan_of(clip_root, axes=axes, cases=None, reference=None).sweep
    assert [case.name for case in sweep.cases] == [
        'layers=[1], L1', 'layers=[1], Huber', 'layers=[1, 2], L1', 'layers=[1, 2], Huber',
    ]  # fmt: skip
    first = sweep.cases[0].runs[0].options['train']
    assert first['pixel_opt'] == {'type': 'L1Loss', 'loss_weight': 2}  # a different type replaces the whole section
    assert sweep.cases[3].runs[0].options['train']['pixel_opt']['delta'] == 0.01
    assert sweep.cases[3].slug == 'layers-1-2-Huber'
    named = plan_of(clip_root, axes={'seed': {'a': {}, 'b': {}}}, reference='Ours, a').sweep
    assert [case.name for case in named.cases][:3] == ['Pretrained', 'Ours, a', 'Ours, b']


def test_force_yml_overrides_sweep_file(clip_root):
    plan = plan_of(clip_root, 'seeds=[5]', 'cases:Ours:options:train.discriminative_opt.delta=0.5')
    assert plan.sweep.seeds == (5,)
    assert plan.sweep.cases[1].runs[5].options['train']['discriminative_opt']['delta'] == 0.5


def test_valid_sweep_passes_validation_without_writing_files(clip_root):
    plan = plan_of(clip_root)
    check(plan)
    assert not (clip_root / 'sweeps').exists()
    case, run = next(iter(plan.sweep.runs()))
    assert next_step(plan.sweep, case, run).action == 'training'


@pytest.mark.parametrize(
    ('changes', 'where', 'message'),
    [
        ({'seed': [1]}, 'seed:', 'seed: .*Did you mean seeds'),
        ({'seeds': [1, 1]}, 'seeds:', 'seeds: .*1 more than once'),
        ({'cases': {'a-b': {}}, 'axes': {'scale': [4, 4]}}, 'axes:', 'scale=4.* twice'),
        ({'cases': {'x' * 121: {}}, 'reference': None}, 'xxx:', '120 characters'),
        ({'name': 'debug'}, 'name:', "'debug'"),
        ({'reference': 'Our'}, 'reference:', 'Did you mean Ours'),
        ({'cases': {'P': {'result_of': 'pretain'}}}, 'result_of:', 'Did you mean pretrain'),
        ({'options': {'path.pretrain_network_g': '{pre}/x.pth'}}, "'{pre}/x.pth'", "{pre} .*'before'"),
        ({'options': {'train.total_iter.x': 1}}, 'train.total_iter.x', 'train.total_iter .*section'),
        ({'base': 'nowhere.yml'}, 'base: nowhere', 'nowhere.yml does not exist'),
        ({'cases': None, 'axes': None}, '', 'cases: .*axes'),
        ({'name': '../x'}, 'name:', 'name: .*separator'),
    ],
)
def test_invalid_sweep_file_is_rejected_with_line_number(clip_root, changes, where, message):
    with pytest.raises(OptionsError, match=message) as error:
        plan_of(clip_root, **changes)
    if where:
        assert f'sweep.yml:{line_of(clip_root, where)}' in str(error.value)


@pytest.mark.parametrize(
    ('key', 'value', 'message'),
    [
        ('cases', {'Ours': {'options': {'train.discriminative_opt.delt': 1}}}, 'Did you mean delta'),
        ('axes', {'train.discriminative_opt.layer': [[1]]}, 'Did you mean layers'),
        ('options', {'path.pretrain_network_g': '{pretrain}/models/net_g_2.pth'}, 'net_g_2.*save_checkpoint_freq'),
        ('options', {'path.pretrain_network_g': '{pretrain}/models/net_x_latest.pth'}, 'net_x_latest.*run pretrain'),
        ('measure', {'metrics': ['psnr', 'lpips'], 'lpips_weights': 'nowhere.pth'}, 'measure.lpips_weights: lpips'),
        ('base', 'test.yml', 'logger: .*(missing|required)'),
    ],
)
def test_invalid_run_options_are_rejected_before_training(clip_root, key, value, message):
    changes = {key: str(clip_root / value) if key == 'base' else value, 'reference': None}
    if key == 'measure':
        changes[key] = {'test': str(clip_root / 'test.yml'), **value}
    plan = plan_of(clip_root, **changes)
    with pytest.raises(UserError, match=message) as error:
        check(plan)
    assert 'sweep.yml' in str(error.value)


def mark_started(root, name='tiny_Ours_seed0'):
    states = root / 'experiments' / name / 'training_states'
    states.mkdir(parents=True)
    (states / '2.state').touch()


def test_changing_options_of_started_run_is_rejected(clip_root):
    sweep = plan_of(clip_root).sweep
    write_sweep(join_recorded(sweep))
    changed = {'cases': {'Ours': {'options': {'train.discriminative_opt.delta': 0.5}}, 'New': {}}}
    assert join_recorded(plan_of(clip_root, **changed).sweep).cases[1].name == 'New'  # no run has started yet
    mark_started(clip_root)
    join_recorded(sweep)
    message = r"case 'Ours', seed 0: train.discriminative_opt.delta: 0.01 -> 0.5"
    with pytest.raises(InvalidValueError, match=message):
        join_recorded(plan_of(clip_root, **changed).sweep)
    join_recorded(plan_of(clip_root, cases={'Ours': {'options': {'logger.print_freq': 5}}}).sweep)  # harmless change
    with pytest.raises(InvalidValueError, match='path.pretrain_network_g: '):
        join_recorded(plan_of(clip_root, options={}).sweep)
    mark_started(clip_root, 'tiny_pretrain_shared')
    with pytest.raises(InvalidValueError, match="case 'pretrain', all seeds: datasets.train.gt_size: "):
        join_recorded(plan_of(clip_root, 'before:pretrain:options:datasets:train:gt_size=64').sweep)


def test_case_can_be_removed_from_sweep_and_added_back(clip_root):
    write_sweep(join_recorded(plan_of(clip_root).sweep))
    mark_started(clip_root)
    without = join_recorded(plan_of(clip_root, cases={'Layer 1': {}}, reference=None).sweep)
    assert 'tiny_Ours_seed0' in [run.name for run in without.retired]
    write_sweep(without)
    again = join_recorded(plan_of(clip_root).sweep)
    assert 'tiny_Ours_seed0' not in [run.name for run in again.retired]


def test_name_conflict_with_existing_experiment_raises_error(clip_root):
    mark_started(clip_root)
    with pytest.raises(InvalidValueError, match='tiny_Ours_seed0 already exists'):
        join_recorded(plan_of(clip_root).sweep)


def test_labels_change_neither_names_nor_runs(clip_root):
    axes = {'train.total_iter': [3, 4]}
    plain = plan_of(clip_root, cases={'Pretrained': {'result_of': 'pretrain'}, 'Ours': {}}, axes=axes, reference=None)
    cases = {'Pretrained': {'result_of': 'pretrain', 'label': 'Start'}, 'Ours': {'label': 'Learned'}}
    sweep = plan_of(clip_root, cases=cases, axes=axes, reference=None).sweep
    assert [case.title for case in sweep.cases] == ['Start', 'Learned, total_iter=3', 'Learned, total_iter=4']
    assert [replace(case, label=None) for case in sweep.cases] == list(plain.sweep.cases)


@pytest.mark.parametrize('label', ['Other', 'Taken', 'GT', 'two\nlines'])
def test_ambiguous_or_invalid_label_is_rejected(clip_root, label):
    with pytest.raises(OptionsError, match='label'):
        plan_of(clip_root, cases={'Ours': {'label': label}, 'Other': {'label': 'Taken'}})
