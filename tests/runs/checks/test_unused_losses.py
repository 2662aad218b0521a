"""A configured loss that the model never builds or never calls is reported, with options that make it train."""

import inspect
import re
import socket
import textwrap
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy

import pytest
import torch
import yaml
from basicsr.losses import build_loss
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import LOSS_REGISTRY, MODEL_REGISTRY

from dlvr_plugin import losses
from dlvr_plugin.cli.main import main
from dlvr_plugin.method.trainer_support.calls import RECORDS
from dlvr_plugin.options.yaml_reader import OptionsError
from tests.basicsr_integration.stock_runs import image_options, weights_in
from tests.helpers import tiny_options, write_options
from tests.runs.training.runs import assert_equal

LEARNED = {'type': 'LearnedPerceptualLoss', 'recipe': 'pointwise'}
HUBER = {'type': 'HuberLoss'}


class NeverCalls(SRModel):
    def losses(self, current_iter):
        return self.cri_pix(self.output, self.gt)

    def optimize_parameters(self, current_iter):
        self.optimizer_g.zero_grad()
        self.output = self.net_g(self.lq)
        (loss := self.losses(current_iter)).backward()
        self.optimizer_g.step()
        self.log_dict = self.reduce_loss_dict({'l_pix': loss})


class NeverBuilds(NeverCalls):
    """Builds another key than the ones that the source of its base class reads."""

    def init_training_settings(self):
        self.ema_decay, self.cri_pix = 0, build_loss(self.opt['train']['main_opt'])
        self.setup_optimizers()
        self.setup_schedulers()


class ManyKeys(NeverBuilds):
    """Requires all its keys, and calls one loss on flows, one on small frames and one not at all."""

    def init_training_settings(self):
        self.terms = {name: build_loss(self.opt['train'][f'{name}_opt']) for name in ('flow', 'small', 'spare')}
        super().init_training_settings()

    def losses(self, current_iter):
        flow = self.terms['flow'](self.output[:, :2], self.gt[:, :2])
        return flow + self.terms['small'](self.output[..., :4, :4], self.gt[..., :4, :4]) + super().losses(current_iter)


class StartsLate(NeverCalls):
    def losses(self, current_iter):
        return super().losses(current_iter) + (self.cri_perceptual(self.output, self.gt) if current_iter > 4 else 0)


class DeclaresStart(StartsLate):
    first_perceptual_iter = 5


class EndsEarly(NeverCalls):
    def losses(self, current_iter):
        return super().losses(current_iter) + (self.cri_perceptual(self.output, self.gt) if current_iter < 2 else 0)


class SwitchesStep(NeverCalls):
    def optimize_parameters(self, current_iter):
        (SRModel if current_iter > 4 else NeverCalls).optimize_parameters(self, current_iter)


class DelaysBaseStep(SRModel):
    def optimize_parameters(self, current_iter):
        self.log_dict = {}
        if current_iter > 4:
            super().optimize_parameters(current_iter)


class ComputesName(NeverCalls):
    def losses(self, current_iter):
        names = ['pix', 'perceptual'][: 1 + (current_iter > 4)]
        return sum(getattr(self, f'cri_{name}')(self.output, self.gt) for name in names)


class HasAlias(NeverCalls):
    def init_training_settings(self):
        super().init_training_settings()
        self.late = {'cri_perceptual': self.cri_perceptual}

    def losses(self, current_iter):
        late = [each(self.output, self.gt) for each in self.late.values() if current_iter > 4]
        return super().losses(current_iter) + sum(late)


class HasClosure(NeverCalls):
    def init_training_settings(self):
        super().init_training_settings()
        self.late = [lambda: self.cri_perceptual(self.output, self.gt)]

    def losses(self, current_iter):
        return super().losses(current_iter) + (self.late[0]() if current_iter > 4 else 0)


class BuildsLate(NeverBuilds):
    def losses(self, current_iter):
        late = [each for key, each in self.opt['train'].items() if key.startswith('percep') and current_iter > 4]
        return super().losses(current_iter) + sum(build_loss(each)(self.output, self.gt) for each in late)


class CallsInValidation(NeverCalls):
    def test(self):
        super().test()
        self.score = self.cri_perceptual(self.output, self.gt)


class CallsInRankOne(NeverCalls):
    def losses(self, current_iter):
        return super().losses(current_iter) + (self.cri_perceptual(self.output, self.gt) if self.opt['rank'] else 0)


class CallsForward(NeverCalls):
    def losses(self, current_iter):
        return super().losses(current_iter) + self.cri_perceptual.forward(self.output, self.gt)


class BuildsInStep(NeverBuilds):
    def losses(self, current_iter):
        section = self.opt['train']['_'.join(['perceptual', 'opt'])]
        return super().losses(current_iter) + build_loss(section)(self.output, self.gt)


class CallsOneEntry(NeverCalls):
    def losses(self, current_iter):
        return super().losses(current_iter) + self.cri_perceptual.losses[0](self.output, self.gt)


class CallsCopies(NeverCalls):
    def init_training_settings(self):
        super().init_training_settings()
        self.per_scale = [deepcopy(self.cri_perceptual) for _ in range(2)]

    def losses(self, current_iter):
        return super().losses(current_iter) + sum(each(self.output, self.gt) for each in self.per_scale)


class BuildsLazily(NeverBuilds):
    def losses(self, current_iter):
        if not hasattr(self, 'lazy'):
            self.lazy = build_loss(self.opt['train']['perceptual_opt'])
        return super().losses(current_iter) + self.lazy(self.output, self.gt)


class Traces(SRModel):
    def init_training_settings(self):
        super().init_training_settings()
        self.cri_pix = torch.jit.trace(self.cri_pix, (torch.rand(2, 3, 8, 8), torch.rand(2, 3, 8, 8)))


class CallsList(NeverCalls):
    def init_training_settings(self):
        super().init_training_settings()
        self.terms = [build_loss(each) for each in self.opt['train']['terms']]

    def losses(self, current_iter):
        return sum(each(self.output, self.gt) for each in self.terms)


class NamesTarget(NeverCalls):
    def losses(self, current_iter):
        return self.cri_pix(self.output, target=self.gt)


class PassesMask(NeverCalls):
    def losses(self, current_iter):
        return self.cri_pix(self.output, self.gt, weight=torch.ones_like(self.gt))


class TakesFirstResult(NeverCalls):
    def losses(self, current_iter):
        return super().losses(current_iter)[0]


class OwnForward(losses.HuberLoss):
    def forward(self, pred, target):
        return (pred - target).abs().mean()


class ManyResults(torch.nn.Module):
    def __init__(self, is_dict):
        super().__init__()
        self.is_dict = is_dict

    def forward(self, pred, target):
        values = [(pred - target).abs().mean()] * 3
        return dict(enumerate(values)) if self.is_dict else values


class WithoutOptions(NeverCalls):
    def losses(self, current_iter):
        return (self.output - self.gt).abs().mean()


@pytest.fixture
def options(tmp_path, monkeypatch):
    def make(model, **train):
        monkeypatch.setitem(MODEL_REGISTRY._obj_map, model.__name__, model)
        for each in (OwnForward, ManyResults):
            monkeypatch.setitem(LOSS_REGISTRY._obj_map, each.__name__, each)
        opt = image_options(tmp_path) | {'model_type': model.__name__}
        del opt['val'], opt['datasets']['val']
        if issubclass(model, NeverBuilds):
            opt['train']['main_opt'] = opt['train'].pop('pixel_opt')
        opt['train'].update({'total_iter': 4, **train})
        opt['logger']['save_checkpoint_freq'] = 4
        return opt

    return make


def reports(log):
    return [line for line in log if ' is not used: ' in line]


def following(opt, error):
    changes = yaml.safe_load(textwrap.dedent(error.partition('\n')[2].partition('\n(Set')[0]))
    return opt | changes | {'train': opt['train'] | changes['train']}


def steps_of_t(root, iteration):
    state = torch.load(root / f'experiments/tiny/training_states/{iteration}.state', weights_only=True)
    return [int(each['steps']) for each in state['losses'].values()]


def combined(*entries):
    return {'type': 'CombinedLoss', 'losses': list(entries)}


@pytest.mark.parametrize(('model', 'fact'), [(NeverCalls, 'has not called'), (NeverBuilds, 'has not built')])
def test_loss_that_no_code_refers_to_stops_the_run_early(entry_point, options, host_log, tmp_path, model, fact):
    assert entry_point(options(model, perceptual_opt=LEARNED)) == 1
    (error,) = reports(host_log)
    assert all(each in error for each in ('train.perceptual_opt (LearnedPerceptualLoss)', fact, 'allow: [unused_loss]'))
    assert not list(tmp_path.glob('experiments/tiny/models/*'))
    assert not any('pointwise recipe' in line for line in host_log)
    assert RECORDS == []


@pytest.mark.extended
@pytest.mark.parametrize(
    ('model', 'train', 'host'),
    [
        (NeverCalls, {'perceptual_opt': LEARNED}, 'pixel_opt'),
        (NamesTarget, {'perceptual_opt': LEARNED}, 'pixel_opt'),
        (NeverBuilds, {'main_opt': combined(HUBER), 'other_opt': combined(HUBER, LEARNED)}, 'main_opt'),
        (ManyKeys, {'flow_opt': HUBER, 'small_opt': HUBER, 'main_opt': HUBER, 'spare_opt': LEARNED}, 'main_opt'),
    ],
)
def test_printed_options_train_with_the_loss(entry_point, options, host_log, tmp_path, model, train, host):
    opt = options(model, **train)
    assert entry_point(deepcopy(opt) | {'name': 'stopped'}) == 1
    warning = reports(host_log)[0]
    assert entry_point(deepcopy(opt) | {'allow': ['unused_loss']}) == 0
    without = weights_in(tmp_path)
    assert f'does call train.{host}.' in warning
    host_log.clear()
    assert entry_point(following(opt, warning)) == 0
    assert reports(host_log) == []
    assert steps_of_t(tmp_path, 4) == [4]
    assert sum(line.startswith(f'train.{host}.losses[1]') and 'pointwise recipe' in line for line in host_log) == 1
    with pytest.raises(AssertionError):
        assert_equal(weights_in(tmp_path), without)


@pytest.mark.parametrize(
    ('model', 'train', 'name'),
    [
        (NeverCalls, {'pixel_opt': HUBER, 'perceptual_opt': HUBER}, 'train.perceptual_opt (HuberLoss)'),
        (NeverBuilds, {'first_opt': HUBER | {'delta': 0.5}, 'main_opt': HUBER}, 'train.first_opt (HuberLoss)'),
        (NeverBuilds, {'extra': [HUBER]}, 'train.extra[0] (HuberLoss)'),
        (CallsOneEntry, {'perceptual_opt': combined(HUBER, HUBER)}, 'train.perceptual_opt.losses[1] (HuberLoss)'),
        (WithoutOptions, {'pixel_opt': combined(HUBER)}, 'train.pixel_opt (CombinedLoss of HuberLoss)'),
    ],
)
def test_only_the_unused_option_is_named(entry_point, options, host_log, model, train, name):
    schedule = {'type': 'MultiStepLR', 'milestones': [1], 'gamma': 0.5}  # not a trial
    assert entry_point(options(model, total_iter=1, scheduler=schedule, **train)) == 1
    (warning,) = reports(host_log)
    assert f'{name} is not used' in warning
    assert warning.count('is not used') == 1


@pytest.mark.parametrize(
    ('model', 'loss'),
    [
        (CallsForward, HUBER),
        (CallsForward, {'type': 'OwnForward'}),
        (BuildsInStep, HUBER),
        (NeverCalls, combined(HUBER) | {'loss_weight': 0}),
    ],
)
def test_loss_that_bypasses_hooks_or_is_off_is_not_reported(entry_point, options, host_log, model, loss):
    assert entry_point(options(model, perceptual_opt=loss)) == 0
    assert reports(host_log) == []


@pytest.mark.filterwarnings('ignore::torch.jit.TracerWarning', 'ignore:.*torch.jit.trace')
@pytest.mark.parametrize(
    ('model', 'train'),
    [
        (CallsCopies, {'perceptual_opt': HUBER}),
        (CallsCopies, {'perceptual_opt': combined(HUBER)}),
        (BuildsLazily, {'perceptual_opt': {'type': 'OwnForward'}}),
        (Traces, {'pixel_opt': HUBER}),
    ],
)
def test_copied_lazy_or_traced_loss_counts_as_used(entry_point, options, host_log, model, train):
    assert entry_point(options(model, **train)) == 0
    assert reports(host_log) == []


def test_printed_entry_of_a_list_trains_with_the_loss(options, pipeline, host_log):
    with pytest.raises(OptionsError) as caught:
        pipeline(options(CallsList, total_iter=1, terms=[{'type': 'MSELoss'}], perceptual_opt=HUBER))
    warning = str(caught.value)
    entry = yaml.safe_load(re.search(r'replace train.terms\[0\] with (.*), and replace', warning)[1])
    assert entry == combined({'type': 'MSELoss'}, HUBER)
    host_log.clear()
    pipeline(following(options(CallsList, total_iter=1, terms=[entry]), warning))
    assert reports(host_log) == []


@pytest.mark.parametrize(
    ('model', 'train'),
    [
        (TakesFirstResult, {'pixel_opt': {'type': 'ManyResults', 'is_dict': True}, 'perceptual_opt': HUBER}),
        (TakesFirstResult, {'pixel_opt': {'type': 'ManyResults', 'is_dict': False}, 'perceptual_opt': HUBER}),
        (PassesMask, {'perceptual_opt': combined({'type': 'AmplitudeLoss'})}),
    ],
)
def test_options_that_would_fail_are_not_printed(options, pipeline, model, train):
    with pytest.raises(OptionsError, match='is not used') as caught:
        pipeline(options(model, total_iter=1, **train))
    assert 'replace' not in str(caught.value)


@pytest.mark.parametrize(('model', 'count'), [(StartsLate, 1), (DeclaresStart, 0)])
def test_late_loss_runs_and_is_not_reported_at_the_end(entry_point, options, host_log, tmp_path, model, count):
    assert entry_point(options(model, total_iter=6, perceptual_opt=LEARNED)) == 0
    assert len(reports(host_log)) == sum('in use from iteration 5' in line for line in host_log) == count
    assert sum('pointwise recipe' in line for line in host_log) == 1
    assert steps_of_t(tmp_path, 6) == [2]


@pytest.mark.parametrize('model', [SwitchesStep, DelaysBaseStep, ComputesName, HasAlias, HasClosure, BuildsLate])
def test_late_loss_is_not_stopped_however_the_model_reaches_it(entry_point, options, model):
    assert entry_point(options(model, total_iter=5, perceptual_opt=combined(HUBER))) == 0


@pytest.mark.parametrize(('model', 'code'), [(StartsLate, 1), (DeclaresStart, 1), (CallsInValidation, 0)])
def test_run_that_never_calls_its_loss_fails_after_saving_and_validating(
    entry_point, options, host_log, tmp_path, model, code
):
    opt, stock = options(model, perceptual_opt=HUBER), image_options(tmp_path)
    opt['val'], opt['datasets']['val'] = stock['val'] | {'val_freq': 99}, stock['datasets']['val']
    assert entry_point(opt) == code
    assert any('allow: [unused_loss]' in line for line in host_log) == bool(code)
    assert any('# psnr' in line for line in host_log)
    assert (tmp_path / 'experiments/tiny/models/net_g_latest.pth').exists()


@pytest.mark.parametrize(('model', 'code'), [(StartsLate, 0), (DeclaresStart, 0), (NeverCalls, 1)])
def test_trial_may_end_before_a_late_loss(entry_point, options, host_log, model, code):
    assert entry_point(options(model, total_iter=2, perceptual_opt=HUBER)) == code
    assert len(reports(host_log)) == 1


@pytest.mark.parametrize(('model', 'code'), [(NeverCalls, 1), (EndsEarly, 0)])
def test_resumed_run_is_stopped_only_if_no_code_refers_to_the_loss(entry_point, options, host_log, model, code):
    assert entry_point(options(model, total_iter=1, perceptual_opt=LEARNED) | {'allow': ['unused_loss']}) == 0
    host_log.clear()
    assert entry_point(options(model, total_iter=5, perceptual_opt=LEARNED), '--auto_resume') == code
    assert not any('pointwise recipe' in line for line in host_log)


@pytest.mark.extended
@pytest.mark.parametrize('total_iter', [4, 5])
def test_phase_of_t_causes_no_warning(entry_point, clip_root, host_log, total_iter):
    opt = tiny_options(clip_root, total_iter=total_iter)
    opt['train'].update(init_t_iters=4, pixel_opt=HUBER, perceptual_opt=LEARNED)
    opt['datasets']['train']['gt_size'] = 48
    assert entry_point(opt) == 0
    assert not any('is not used' in line or 'had no effect' in line for line in host_log)
    assert sum('pointwise recipe' in line for line in host_log) == total_iter - 4


@pytest.mark.parametrize(
    ('host', 'total_iter', 'code', 'is_saved'),
    [(NeverCalls, 9, 1, False), (NeverCalls, 2, 1, True), (SwitchesStep, 6, 0, True)],
)
def test_host_model_must_call_t(entry_point, options, host_log, tmp_path, host, total_iter, code, is_saved):
    opt = options(host, total_iter=total_iter, init_t_iters=1, optim_t={'type': 'Adam', 'lr': 1e-4})
    opt.update(model_type='DiscriminativeSpaceModel', host_model=host.__name__, network_t={'type': 'LossNetT'})
    assert entry_point(opt) == code
    assert sum(f'{host.__name__} has not called its perceptual loss' in line for line in host_log) == 1
    assert (tmp_path / 'experiments/tiny/models/net_g_latest.pth').exists() == is_saved


def test_discriminator_warm_up_causes_no_warning(entry_point, options, host_log):
    opt = options(SRModel, total_iter=6, net_d_init_iters=5, pixel_opt=HUBER, optim_d={'type': 'Adam', 'lr': 1e-4})
    opt.update(model_type='SRGANModel', network_d={'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 4})
    opt['train']['gan_opt'] = {'type': 'GANLoss', 'gan_type': 'vanilla'}
    assert entry_point(opt) == 0
    assert reports(host_log) == []


@pytest.mark.parametrize(('model', 'count'), [(NeverCalls, 1), (NeverBuilds, 1), (StartsLate, 0)])
def test_options_check_reports_unused_losses(options, tmp_path, capsys, model, count):
    file = write_options(options(model, total_iter=9, perceptual_opt=LEARNED), tmp_path / 'a.yml')
    assert main(['options', 'check', str(file)]) == count
    assert ''.join(capsys.readouterr()).count('train.perceptual_opt (LearnedPerceptualLoss) is not used') == count


LOOP = """
import dlvr_plugin
from basicsr.models import build_model
from basicsr.utils.options import parse_options
from basicsr.models.sr_model import SRModel
import torch

def main():
    opt, _ = parse_options('.')
    model = build_model(opt)
    for current_iter in range(1, 6):
        model.update_learning_rate(current_iter)
        {step}
        print('finished', current_iter, file=__import__('sys').stderr)

def step(self, scaler, current_iter):
    self.cri_pix(self.net_g(torch.rand(1, 3, 8, 8)), torch.rand(1, 3, 32, 32)).backward()

SRModel.optimize_parameters = step
main()
"""


@pytest.mark.extended
@pytest.mark.parametrize('step', ['model.optimize_parameters(None, current_iter)', 'step(model, None, current_iter)'])
def test_modified_loop_stops_at_an_unused_loss(options, tmp_path, python, step):
    (tmp_path / 'loop.py').write_text(LOOP.format(step=step))
    file = write_options(options(SRModel, total_iter=5, perceptual_opt=LEARNED), tmp_path / 'a.yml')
    output = python('loop.py', '-opt', file, warm=False, code=1)
    assert (output.count('does call train.pixel_opt'), 'finished 4' in output) == (1, False)


@pytest.mark.slow
@pytest.mark.parametrize('module', ['basicsr.train', 'dlvr_plugin.train'])
@pytest.mark.parametrize(('model', 'code'), [(NeverCalls, 1), (StartsLate, 1), (CallsInRankOne, 0)])
def test_two_ranks_decide_together(options, tmp_path, python, module, model, code):
    opt = options(model, pixel_opt=combined(HUBER, LEARNED), perceptual_opt=HUBER)
    opt.update(imports=['own_model.py'], dist_params={'backend': 'gloo'})
    opt['datasets']['train']['batch_size_per_gpu'] = 1
    imports = 'from basicsr.models.sr_model import SRModel\nfrom basicsr.utils.registry import MODEL_REGISTRY\n'
    classes = (f'@MODEL_REGISTRY.register()\n{inspect.getsource(each)}' for each in dict.fromkeys((NeverCalls, model)))
    (tmp_path / 'own_model.py').write_text(imports + ''.join(classes))
    with socket.create_server(('127.0.0.1', 0)) as server:
        port = server.getsockname()[1]
    launcher = ('-m', 'torch.distributed.run', '--nproc_per_node=2', '--master_addr=127.0.0.1', f'--master_port={port}')
    script = ('-m', module, '-opt', write_options(opt, tmp_path / 'a.yml'), '--launcher', 'pytorch')
    output = python(*launcher, *script, warm=False, code=code, DLVR_ROOT=str(tmp_path))
    assert ('(HuberLoss) is not used' in output) == bool(code)
    assert output.count('pointwise recipe') == output.count('train.pixel_opt.losses[1] uses') == 1
    assert (tmp_path / 'experiments/tiny/models/net_g_latest.pth').exists() == (model is not NeverCalls)


SAVING_LOOP = """
import dlvr_plugin, time, torch
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from basicsr.utils.options import parse_options

def step(self, current_iter):
    if current_iter > 99:
        self.cri_perceptual(self.output, self.gt)

def save(self, epoch, current_iter):
    if self.opt['rank'] == 0:
        time.sleep(1)
        open('saved', 'w').close()

def main():
    opt, _ = parse_options('.')
    model = build_model(opt)
    for current_iter in range(1, 5):
        model.optimize_parameters(current_iter)
    try:
        if opt['rank'] in {saving}:
            model.save(-1, -1)
    except Exception:
        print('stopped after saving:', __import__('os').path.exists('saved'))
        raise

SRModel.optimize_parameters, SRModel.save = step, save
main()
"""


@pytest.mark.slow
@pytest.mark.parametrize('saving', [(0, 1), (0,)])
def test_each_rank_that_saves_in_a_modified_loop_stops_after_rank_0_has_saved(options, tmp_path, python, saving):
    (tmp_path / 'loop.py').write_text(SAVING_LOOP.format(saving=saving))
    opt = options(SRModel, perceptual_opt=HUBER) | {'dist_params': {'backend': 'gloo'}}
    words = ('loop.py', '-opt', write_options(opt, tmp_path / 'a.yml'), '--launcher', 'pytorch')
    with socket.create_server(('127.0.0.1', 0)) as server:
        group = {'MASTER_ADDR': '127.0.0.1', 'MASTER_PORT': str(server.getsockname()[1]), 'WORLD_SIZE': '2'}

    def run(rank):  # without a launcher, which would kill the second process
        return python(*words, warm=False, code=int(rank in saving), RANK=str(rank), LOCAL_RANK=str(rank), **group)

    with ThreadPoolExecutor() as pool:
        stopped = ['stopped after saving: True' in output for output in pool.map(run, (0, 1))]
    assert stopped == [True, 1 in saving]


def test_option_of_another_model_is_only_a_warning_for_a_custom_model(options, pipeline, host_log):
    pipeline(options(NeverCalls, total_iter=1, pixel_opt=HUBER, discriminative_opt={'radius': 1}))
    assert any('does not apply discriminative_opt' in line for line in host_log)


@pytest.mark.parametrize('name', [each for each in losses.__all__ if each.endswith('Loss')])
def test_every_registered_loss_notes_its_calls(name):
    if name not in ('PlainLoss', 'SequenceLoss'):
        assert 'note_call' in getattr(losses, name).forward.__code__.co_names


@pytest.mark.slow
def test_watched_loss_compiles_without_a_graph_break(entry_point, options, host_log):
    class Compiles(NeverCalls):
        def init_training_settings(self):
            super().init_training_settings()
            self.cri_pix = torch.compile(self.cri_pix, backend='eager', fullgraph=True)

    assert entry_point(options(Compiles, pixel_opt=HUBER)) == 0
    assert reports(host_log) == []
