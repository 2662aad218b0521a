"""Training with a CUDA graph equals training without it, and the CPU does not wait for the GPU."""

import math
import re
import sys
from contextlib import contextmanager
from functools import partial
from unittest.mock import patch

import pytest
import torch

from dlvr_plugin.ops.nested_tensors import for_each_tensor
from tests.conftest import make_clips
from tests.gpu.conftest import IS_REAL
from tests.gpu.runs import distance, options_of, train, with_validation, write_clips
from tests.runs.training.runs import everything, go_back_to

pytestmark = pytest.mark.slow
STEPS = 50 if IS_REAL else 14
ROUNDING = 0.01  # of the change of the weights; the graph has its learning rates and its EMA decay in float32
_REFERENCES = {}
real = partial(pytest.param, marks=pytest.mark.skipif(not IS_REAL, reason='requires a GPU'))  # too slow to simulate
REPLAYED = 'replayed as a CUDA graph'


@pytest.fixture(scope='module')
def clips(tmp_path_factory):
    return write_clips(tmp_path_factory.mktemp('clips'))


def without_graph(opt):
    return opt | {'train': opt['train'] | {'cuda_graph': False}}


def compare(on_gpu, opt, root, entry='script', **faults):
    """Return a run with the graph, its distance from one without, and the distance between two runs without."""
    graphed = on_gpu(partial(train, opt, root / 'graph', entry, **faults))
    if repr(opt) not in _REFERENCES:
        _REFERENCES[repr(opt)] = [on_gpu(train, without_graph(opt), root / str(n), entry) for n in range(1 + IS_REAL)]
    plain, *again = _REFERENCES[repr(opt)]
    assert (graphed.error, plain.error, plain.num_replays) == ('', '', 0)
    found, noise = distance(graphed, plain), max((distance(each, plain) for each in again), default=0)
    sys.stdout.write(f'{graphed.num_replays} replays, distance {found:.1e}, without the graph {noise:.1e}\n')
    return graphed, found, max(3 * noise, ROUNDING)


@pytest.mark.parametrize(
    ('method', 'host', 'entry', 'num_captures', 'options'),
    [
        ('paper', 'EDVRModel', 'script', 3, {}),
        real('paper', 'VideoRecurrentModel', 'dlvr', 3, {}),
        ('paper', 'SRModel', 'script', 2, {'amp': 'fp16', 'grad_clip_t': 0.1, 'warmup_iter': 6}),
        real('paper', 'EDVRModel', 'dlvr', 3, {'amp': 'bf16'}),
        real('frozen', 'EDVRModel', 'dlvr', 2, {'freeze_g': ['conv_first']}),
        ('learning', 'SRModel', 'script', 1, {}),
        real('learning', 'SRGANModel', 'script', 2, {}),
    ],
    ids=str,
)
def test_graph_gives_the_same_weights(on_gpu, clips, tmp_path, method, host, entry, num_captures, options):
    graphed, found, limit = compare(on_gpu, options_of(clips, method, host, STEPS, **options), tmp_path, entry)
    assert graphed.num_replays == STEPS - 2 * num_captures
    assert graphed.log.count(REPLAYED) == 1
    assert found <= (10 if 'amp' in options else 1) * limit


def checking_few_calls():
    return patch('dlvr_plugin.method._runtime.input_monitor.MONITORED_CALLS', 4)


def test_learned_loss_is_replayed_after_the_calls_whose_values_it_checks(on_gpu, clips, tmp_path):
    opt = options_of(clips, 'learned', total_iter=STEPS, pixel_opt={'type': 'L1Loss'})
    graphed, found, limit = compare(on_gpu, opt, tmp_path, patched=checking_few_calls)
    assert graphed.num_replays == STEPS - 5
    assert found <= limit


def keeping(kept):
    """Return a context in which the replays get a stale batch, or a stale step input with the given data type."""
    from dlvr_plugin.core.step_inputs import StepInputs
    from dlvr_plugin.runs.training.step_graph import StepGraph

    def refresh(inputs):
        for tensor, compute in zip(inputs._tensors, inputs._functions, strict=True):
            kind = 'shift' if tensor.dtype == torch.int64 else 'rate' if tensor.dim() else 'decay'
            value = compute()
            tensor.copy_(tensor if kind == kept else value)

    upload = StepGraph._upload
    if kept == 'batch':
        return patch.object(StepGraph, '_upload', lambda graph: graph._static or upload(graph))
    return patch.object(StepInputs, 'refresh', refresh)


@pytest.mark.parametrize('kept', ['shift', 'rate', 'decay', 'batch'])
def test_comparison_detects_a_value_that_the_graph_keeps(on_gpu, clips, tmp_path, kept):
    _, found, limit = compare(on_gpu, options_of(clips, total_iter=STEPS), tmp_path, patched=partial(keeping, kept))
    assert found > 2 * limit


@pytest.mark.parametrize('entry', ['script', real('dlvr')])
def test_validation_log_and_resuming_are_as_without_the_graph(on_gpu, clips, tmp_path, entry):
    opt, middle = with_validation(options_of(clips, total_iter=STEPS), STEPS // 2 + 1), STEPS // 2 + 2
    opt['logger'] |= {'print_freq': 2, 'save_checkpoint_freq': middle}
    plain = on_gpu(train, without_graph(opt), tmp_path / 'plain', entry)
    graphed = on_gpu(train, opt, tmp_path / 'graph', entry)
    assert graphed.num_replays == STEPS - 6
    pattern = r'(?:l_\w+|grad_norm_.|psnr): +([-+.e\d]+)'
    found, expected = ([float(each) for each in re.findall(pattern, run.log)] for run in (graphed, plain))
    assert len(found) > 2 * STEPS
    assert found == pytest.approx(expected, rel=0.02)
    go_back_to(tmp_path / 'graph', 'run', middle)
    resumed = on_gpu(train, opt, tmp_path / 'graph', entry, '--auto_resume')
    assert resumed.num_replays > 0
    found, expected = (everything(tmp_path / each, 'run', STEPS) for each in ('graph', 'plain'))
    for name in (f'net_g_{STEPS}.pth', f'net_t_{STEPS}.pth'):
        torch.testing.assert_close(found[name], expected[name], rtol=1e-3, atol=5e-5)
    groups = [[each['param_groups'] for each in run[f'{STEPS}.state']['optimizers']] for run in (found, expected)]
    assert groups[0] == groups[1]


def forbid_waiting(iteration, batch):
    """From the first replays of the first phase until the last iteration, which is saved."""
    torch.cuda.set_sync_debug_mode('error' if iteration in (3, 4, 7, 8, 11) else 0)


@pytest.mark.parametrize('cuda_graph', [True, False])
@pytest.mark.parametrize(
    ('method', 'host', 'entry', 'amp'),
    [
        real('paper', 'EDVRModel', 'script', None),
        real('learning', 'VideoRecurrentModel', 'script', 'bf16'),
        ('frozen', 'SRModel', 'dlvr', 'fp16'),
    ],
)
def test_whole_step_never_waits(on_gpu, clips, tmp_path, method, host, entry, amp, cuda_graph):
    opt = options_of(clips, method, host, cuda_graph=cuda_graph, amp=amp)
    run = on_gpu(partial(train, opt, tmp_path, entry, before_iteration=forbid_waiting))
    assert (run.error, run.num_replays > 0) == ('', cuda_graph)


def test_forbidden_wait_fails_the_run(on_gpu, clips, tmp_path):
    opt = options_of(clips)
    opt['logger']['print_freq'] = 3
    with pytest.raises(RuntimeError, match='synchronizing'):
        on_gpu(partial(train, opt, tmp_path, before_iteration=forbid_waiting))


def spoil(at, iteration, batch):
    batch['key'] = [f'sample{iteration}']
    if iteration == at:
        batch['gt'][..., 20, 20] = math.nan


@pytest.mark.parametrize(
    ('entry', 'at', 'options'),
    [
        ('script', 8, {}),
        real('dlvr', 8, {}),
        ('script', 10, {}),  # it is due to be saved
        real('script', 12, {}),  # the last one
        ('dlvr', 12, {'cuda_graph': False}),
        real('dlvr', 8, {'amp': 'fp16'}),
    ],
    ids=str,
)
def test_divergence_names_its_iteration_and_reaches_no_weight(on_gpu, clips, tmp_path, entry, at, options):
    opt = options_of(clips, ema_decay=0, **options)
    opt['logger']['save_checkpoint_freq'] = 5
    run = on_gpu(partial(train, opt, tmp_path / 'spoiled', entry, before_iteration=partial(spoil, at)))
    assert f'diverged at iteration {at} (samples sample{at})' in run.error
    saved = {each.stem.rpartition('_')[2] for each in (tmp_path / 'spoiled/experiments/run/models').iterdir()}
    assert saved == {str(each) for each in range(5, at, 5)}
    opt['train']['total_iter'] = at - 1
    assert distance(run, on_gpu(train, opt, tmp_path / 'shorter', entry)) < ROUNDING


def test_run_rolls_back_and_captures_again(on_gpu, clips, tmp_path):
    opt = options_of(clips, divergence={'policy': 'rollback', 'max_rollbacks': 1})
    opt['logger']['save_checkpoint_freq'] = 5
    run = on_gpu(partial(train, opt, tmp_path, 'dlvr', before_iteration=partial(spoil, 9)))
    assert re.search('diverged at iteration 9 .* Rolling back to iteration 5', run.log)
    assert run.log.count(REPLAYED) == 2


def with_huge_loss_scale():
    from dlvr_plugin.runs.training import precision

    return patch.object(
        precision, 'GradScaler', partial(precision.GradScaler, init_scale=2.0**60, backoff_factor=2**-8)
    )


def test_replayed_fp16_overflow_skips_the_update_and_lowers_the_scale(on_gpu, clips, tmp_path):
    opt = options_of(clips, 'frozen', amp='fp16')
    run = on_gpu(partial(train, opt, tmp_path, patched=with_huge_loss_scale))
    state = everything(tmp_path, 'run', 12)['12.state']
    num_skipped = 12 - int(state['optimizers'][0]['state'][0]['step'])
    assert (run.error, run.num_replays) == ('', 10)
    assert 2 < num_skipped < 12
    assert state['scalers']['g']['scale'] == 2.0 ** (60 - 8 * num_skipped)


@contextmanager
def in_each_step(action):
    """Make the pixel loss also do something that a graph cannot repeat."""
    module = sys.modules['dlvr_plugin.losses.huber_loss']

    def huber_loss(output, *args, original=module.huber_loss, **kwargs):
        is_capturing = torch.cuda.is_current_stream_capturing()
        if action == 'samples':
            torch.rand(())
        elif action == 'waits' or (action == 'waits in the capture' and is_capturing):
            output.sum().item()
        elif action == 'runs out of memory' and is_capturing:
            raise torch.OutOfMemoryError('CUDA out of memory')
        return original(output, *args, **kwargs)

    with patch.object(module, 'huber_loss', huber_loss), patch('dlvr_plugin.runs.training.step_graph._PATIENCE', 3):
        yield
    torch.rand(2, device='cuda')  # a failed capture can leave the generator unusable


@pytest.mark.parametrize(
    ('action', 'reason'),
    [
        ('samples', 'samples random numbers on the CPU'),
        ('waits', 'waits for the GPU in .*test_step_graph.py'),
        ('runs out of memory', r'capture has failed \(CUDA out of memory'),
        ('waits in the capture', 'capture has failed'),
    ],
)
def test_step_that_cannot_be_replayed_runs_as_without_the_graph(on_gpu, clips, tmp_path, action, reason):
    opt = options_of(clips, init_t_iters=0)
    graphed, found, limit = compare(on_gpu, opt, tmp_path, patched=partial(in_each_step, action))
    assert len(re.findall(f'without a CUDA graph, because .*{reason}', graphed.log)) == 1
    assert graphed.num_replays == 0
    assert found <= limit


def failing_in_adam():
    def step(optimizer, original=torch.optim.Adam.step):
        if torch.cuda.is_current_stream_capturing():
            raise torch.OutOfMemoryError('CUDA out of memory')
        return original(optimizer)

    from dlvr_plugin.runs.training.updates import GuardedUpdates

    return patch.object(GuardedUpdates, '_step_unless_diverged', lambda _, optimizer, plain: step(optimizer))


def test_fp16_capture_that_fails_within_the_optimizer_keeps_the_guard(on_gpu, clips, tmp_path):
    opt = options_of(clips, 'frozen', total_iter=5, amp='fp16', grad_clip_g=1e-6)
    graphed, found, limit = compare(on_gpu, opt, tmp_path, patched=failing_in_adam)
    assert 'its capture has failed' in graphed.log
    assert found <= limit


def changing(setting):
    """Return a context in which code outside the model changes a setting before the sixth iteration."""
    from dlvr_plugin.runs.training.safeguards import Safeguards

    def start_batch(guards, original=Safeguards.start_batch):
        model = guards.model
        owners = {'loss_weight': vars(model.cri_pix), 'lr': vars(model.cri_perceptual.learning.learner)}
        if guards.position.current_iter == 6:
            owners.get(setting, model.optimizer_g.param_groups[0])[setting] *= 10
        original(guards)

    return patch.object(Safeguards, 'start_batch', start_batch)


@pytest.mark.parametrize('setting', ['loss_weight', 'lr', 'eps'])
def test_setting_that_a_script_changes_ends_the_replays(on_gpu, clips, tmp_path, setting):
    run = on_gpu(
        partial(train, options_of(clips, 'learning', total_iter=7), tmp_path, patched=partial(changing, setting))
    )
    assert (run.error, run.num_replays) == ('', 3)
    assert 'has changed during the run' in run.log


def test_default_format_of_edvr_reaches_neither_a_discriminator_nor_a_checkpoint(on_gpu, clips, tmp_path):
    opt = options_of(clips, 'frozen', 'SRGANModel', total_iter=1, net_d_init_iters=0)
    opt['network_g'] = options_of(clips, host='EDVRModel')['network_g']
    opt['network_d'] = {'type': 'VGGStyleDiscriminator', 'num_in_ch': 3, 'num_feat': 2}
    opt['datasets']['train'] |= {'num_frame': 3, 'gt_size': 128}
    assert on_gpu(train, opt, tmp_path).error == ''
    saved = []
    for_each_tensor(everything(tmp_path, 'run', 1), saved.append)
    assert len(saved) > 300
    assert all(each.is_contiguous() for each in saved)


@pytest.mark.skipif(not IS_REAL, reason='requires a GPU')
def test_basicvsrpp_is_replayed_in_both_phases(on_gpu, tmp_path):
    opt = options_of(make_clips(tmp_path, number=1, size=(256, 256)), host='VideoRecurrentModel', fix_flow=None)
    opt['network_g'] = {'type': 'BasicVSRPlusPlus', 'mid_channels': 8, 'num_blocks': 1}
    opt['datasets']['train']['gt_size'] = 256
    graphed, found, limit = compare(on_gpu, opt, tmp_path)
    assert graphed.num_replays == 8
    assert found <= limit


def crop(iteration, batch):
    if iteration == 8:
        batch.update(lq=batch['lq'][..., :8], gt=batch['gt'][..., :32])


def test_batch_of_another_shape_ends_the_replays(on_gpu, clips, tmp_path):
    run = on_gpu(partial(train, options_of(clips, 'frozen'), tmp_path, before_iteration=crop))
    assert (run.error, run.num_replays) == ('', 5)
    assert 'because the batches differ in their shapes' in run.log


CUSTOM_LOSS = """
from basicsr.utils.registry import LOSS_REGISTRY
from torch import nn

@LOSS_REGISTRY.register()
class OwnGraphTestLoss(nn.L1Loss):
    pass
"""


@pytest.mark.parametrize(
    ('options', 'reason'),
    [
        ({'cuda_graph': False}, 'train.cuda_graph is false'),
        ({'accum_iter': 2}, 'train.accum_iter is above 1'),
        ({'net_d_iters': 2}, 'not every iteration updates all networks'),
        ({'optim_g': {'type': 'Adam', 'lr': 1e-4, 'fused': False}}, 'the optimizer Adam is not a fused'),
        ({'pixel_opt': {'type': 'OwnGraphTestLoss'}}, 'cri_pix has custom code'),
    ],
    ids=str,
)
def test_log_has_one_line_with_the_reason_for_no_graph(on_gpu, clips, tmp_path, options, reason):
    opt = options_of(clips, 'learning', 'SRGANModel', 8, **options)
    if 'pixel_opt' in options:
        (tmp_path / 'own_graph_test_loss.py').write_text(CUSTOM_LOSS)
        opt['imports'] = [str(tmp_path / 'own_graph_test_loss.py')]
    run = on_gpu(train, opt, tmp_path, 'dlvr')
    assert (run.error, run.num_replays, run.log.count('CUDA graph')) == ('', 0, 1)
    assert f'because {reason}' in run.log
