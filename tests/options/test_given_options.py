"""Detection of options that changed when a run is resumed, and the resume rule that applies to each."""

import re
from copy import deepcopy

import pytest
import torch

from dlvr_plugin.core.declarations import FREE
from dlvr_plugin.options.given_options import GivenOptions, find_differences
from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.sections import Variants
from dlvr_plugin.options.yaml_reader import Document, OptionsError, read_file
from dlvr_plugin.runs.checks.option_values import check_options
from tests.helpers import REPOSITORY, as_in_the_paper

FILE = REPOSITORY / 'options/demo/2_discriminative_space.yml'


def given(value):
    """Return ``GivenOptions`` for a dictionary, validated without reading any files."""
    document = Document('options.yml', deepcopy(value))
    return GivenOptions(document, check_options(document, is_train=True))


@pytest.fixture
def opt():
    options = read_file(FILE).value
    as_in_the_paper(options['train'])
    return options


def changes(before, after):
    return {str(each): each.on_resume.rule for each in find_differences(given(before).values, given(after).values)}


def test_identical_options_have_no_differences(opt):
    assert changes(opt, opt) == {}


def test_resume_distinguishes_allowed_and_forbidden_option_changes(opt):
    after = deepcopy(opt)
    after['train']['optim_g'].update(lr=2e-5, betas=[0.8, 0.99])
    after['train']['optim_t'].update(type='AdamW', amsgrad=True)
    after['train']['divergence'] = {'policy': 'rollback'}
    after['train']['pixel_opt']['loss_weight'] = 2
    after['network_g']['num_feat'] = 128
    after['datasets']['train'].update(batch_size_per_gpu=2, num_worker_per_gpu=3)
    after['logger']['print_freq'] = 7
    found = changes(opt, after)
    lr, betas = (opt['train']['optim_g'][key] for key in ('lr', 'betas'))
    assert found == {
        'network_g.num_feat: 16 -> 128': 'refused',
        f'datasets.train.batch_size_per_gpu: {opt["datasets"]["train"]["batch_size_per_gpu"]} -> 2': 'applied',
        f'datasets.train.num_worker_per_gpu: {opt["datasets"]["train"]["num_worker_per_gpu"]} -> 3': 'free',
        f'train.optim_g.lr: {lr} -> 2e-05': 'applied',
        f'train.optim_g.betas: [{betas[0]}, {betas[1]}] -> [0.8, 0.99]': 'applied',
        'train.optim_t.type: Adam -> AdamW': 'refused',
        'train.optim_t.amsgrad: false -> true': 'refused',
        'train.divergence.policy: stop -> rollback': 'applied',
        'train.pixel_opt.loss_weight: 1.0 -> 2.0': 'applied',
        f'logger.print_freq: {opt["logger"]["print_freq"]} -> 7': 'free',
    }


def test_run_with_the_default_t_resumes_with_the_settings_of_the_paper_files(opt, tmp_path):
    after = deepcopy(opt)
    after['network_t']['color_init_scale'] = 0.2
    after['train']['discriminative_opt']['bn_statistics'] = 'per_sequence'
    state = {'iter': 10, 'options': given(opt).values}
    given(after).check_resumable(state, tmp_path / '10.state')
    (line,) = given(after).changes_since(state)
    assert re.search('bn_statistics: joint -> per_sequence, from iteration 11 .*restore the earlier value', line)


def test_option_diff_ignores_explicit_defaults(opt):
    after = deepcopy(opt)
    after['train'].update(
        accum_iter=1, amp=None, channels_last=False, grad_clip_t=None, divergence={'max_rollbacks': 3}
    )
    after['train'].update(ema_decay=0, dcn_lr_mul=1)
    after['train']['optim_g'].update(amsgrad=False, eps=1e-8, weight_decay=0)
    after['datasets']['train']['gt_frames'] = 'all'
    after['network_t']['norm'] = 'batch'
    after['train']['pixel_opt'] = {'type': 'HuberLoss'}
    after['train']['total_iter'] = float(opt['train']['total_iter'])
    assert changes(opt, after) == {}
    assert changes(after, opt) == {}


def test_option_diff_lists_changed_keys_when_type_changes(opt):
    after = deepcopy(opt)
    opt['train']['scheduler'] = {'type': 'MultiStepLR', 'milestones': [100, 150]}
    after['train']['scheduler'] = {'type': 'CosineAnnealingRestartLR', 'periods': [10**6], 'eta_min': 1e-7}
    for each in (opt, after):
        each['datasets']['train']['dataroot_lq'] = None
    after['datasets']['train']['degradation'] = 'BD'
    assert set(changes(opt, after)) == {
        'train.scheduler.type: MultiStepLR -> CosineAnnealingRestartLR',
        'train.scheduler.milestones: [100, 150] -> ~',
        'train.scheduler.periods: ~ -> [1000000]',
        'train.scheduler.eta_min: ~ -> 1e-07',
        'datasets.train.degradation: ~ -> BD',
    }


def test_resume_allows_new_pretrained_paths_but_rejects_architecture_changes(opt):
    opt['host_model'] = 'VideoRecurrentModel'
    opt['network_g'] = {'type': 'BasicVSR', 'num_feat': 8, 'num_block': 1, 'spynet_path': 'there.pth'}
    opt['datasets']['train'].update(gt_size=144)
    after = deepcopy(opt)
    after['network_g'].update(spynet_path='here.pth', num_block=2)
    assert changes(opt, after) == {
        'network_g.spynet_path: there.pth -> here.pth': 'free',
        'network_g.num_block: 1 -> 2': 'refused',
    }


def test_changing_model_type_on_resume_is_rejected(opt):
    after = deepcopy(opt)
    after['host_model'] = 'VideoBaseModel'
    assert changes(opt, after)['host_model: EDVRModel -> VideoBaseModel'] == 'refused'
    after['model_type'] = after.pop('host_model')
    del after['network_t']
    for key in ('optim_t', 'init_t_iters', 'discriminative_opt', 'scheduler_t', 'grad_clip_t'):
        after['train'].pop(key, None)
    after['path'] = {name: each for name, each in after['path'].items() if not name.endswith('_t')}
    after['datasets']['train']['gt_frames'] = 'middle'
    for before, now in ((opt, after), (after, opt)):
        found = {text.partition(':')[0] for text, rule in changes(before, now).items() if rule == 'refused'}
        assert found >= {'model_type', 'host_model', 'network_t.type'}


def test_resume_error_shows_changed_option_and_suggests_fix(opt, tmp_path):
    state = {'iter': 1200, 'options': given(opt).values}
    file = tmp_path / 'experiments/a/training_states/1200.state'
    given(opt).check_resumable(state, file)
    opt['train']['optim_g'].update(amsgrad=True, lr=1e-6)
    with pytest.raises(OptionsError) as error:
        given(opt).check_resumable(state, file)
    message = str(error.value)
    assert '1 problem in options.yml' in message
    assert f'{file} cannot be resumed' in message
    assert 'train.optim_g.amsgrad: false -> true' in message
    assert f'path.pretrain_network_g: {tmp_path / "experiments/a/models/net_g_1200.pth"}' in message
    assert 'lr' not in message
    assert [problem.key for problem in error.value.problems] == [('train', 'optim_g', 'amsgrad')]


def test_training_can_resume_from_state_without_saved_options(opt):
    for state in ({'iter': 1}, {'iter': 1, 'options': None}):
        assert given(opt).changes_since(state) is None
        given(opt).check_resumable(state, REPOSITORY)


def test_saved_options_are_small_and_load_with_weights_only(opt, tmp_path):
    path = tmp_path / 'options.pth'
    torch.save(given(opt).values, path)
    assert torch.load(path, weights_only=True) == given(opt).values
    assert path.stat().st_size < 8192
    assert given(opt).values['train']['optim_t'] == opt['train']['optim_t']


def rules(section, prefix=''):
    """Yield each key that declares a resume rule. Networks, optimizers and losses are grouped with a wildcard."""
    is_several = isinstance(section, Variants)
    for each in section.sections.values() if is_several else ():
        yield from rules(each, prefix)
    for name, option in ({section.key: section.selector} if is_several else section.options | section.patterns).items():
        key = prefix + re.sub(r'^(network_|optim_|val_).*|.*(?=_path$|_opt$)', r'\1*', name, count=1)
        if option.on_resume is not None:
            yield key, option.on_resume
        if option.section is not None and option.on_resume != FREE:  # everything inside a free section is also free
            yield from rules(option.section, f'{key}.')


def test_documented_resume_rules_match_option_schema():
    page = (REPOSITORY / 'docs/resume.md').read_text(encoding='utf-8')
    (table,) = (block for block in page.split('\n\n') if '\n| `model_type`, `host_model`' in block)
    *rows, default = (row.strip('| ').split(' | ') for row in table.split('\n')[2:])
    documented = {key.strip('`'): text for keys, text in rows for key in keys.split(', ')}
    declared = dict(rules(run_options(True)))
    keywords = {'refused': 'refused|rejected|error', 'applied': 'applied', 'free': 'nothing|no effect'}
    assert documented.keys() == declared.keys()
    for key, each in declared.items():
        rule, _, note = documented[key].partition(': ')
        assert re.search(keywords[each.rule], rule.lower()), key
        assert note == each.note, key
    assert 'applied' in default[1].lower()
