"""Finds the schedules that leave the generator, or most of it, untrained.

A slow EMA is corrected instead (``automatic_settings``), and ``freezing`` rejects a ``freeze_g`` that leaves nothing.
"""

from collections import Counter
from collections.abc import Iterator
from itertools import accumulate, pairwise

from dlvr_plugin.core.mistakes import Check
from dlvr_plugin.options.yaml_reader import KeyPath, Problem
from dlvr_plugin.runs.checks.conflicts.setup import Setup, number

_NEGLIGIBLE = 0.01  # as a fraction of the iterations, or of the learning rate
_IDLE = 'the generator is not trained. Lower it, or raise total_iter.'


def find_idle_schedules(setup: Setup) -> Iterator[Problem]:
    """Yield a problem for each warm-up, phase or learning rate with which the run ends before it has an effect."""
    steps = setup.iterations
    only_t = int(number(setup.train('init_t_iters'), 0))
    if -only_t < steps < 0:
        message = f'is {only_t}, but total_iter includes these iterations and is only {steps + only_t}, so {_IDLE}'
        yield _too_late(setup, ('train', 'init_t_iters'), message, is_own=setup.is_a('LossNetworkModel'))
    if steps <= bool(only_t):  # a run that trains T may end with one generator step
        return
    yield from find_endless_tsa(setup, is_loaded=setup.loads_strictly)
    yield from _find_random_flow(setup)
    yield from _find_endless_phases(setup)
    yield from _find_zero_rates(setup)
    if (warmup := number(setup.train('warmup_iter'), 0)) > max(steps / 2, 1):
        message = f'is {warmup:.0f}, which is over half of the {steps} generator steps. Set it to {steps // 10 or -1}.'
        yield Problem(('train', 'warmup_iter'), message, is_harmless=True)


def _too_late(setup: Setup, key: KeyPath, message: str, *, is_own: bool = False) -> Problem:
    """Return an error for a phase that outlasts the run, or a warning if the run is a trial.

    ``is_own`` is True for a phase of the plugin's model, which is certain with any host model.
    """
    if setup.is_trial:
        return Problem(key, f'{message} Continuing, because the run seems to be a short trial.', is_harmless=True)
    check: Check = 'untrained_generator'
    return Problem(key, message, check=check) if is_own else setup.mistake(key, message, check)


def _describe_endless(setup: Setup, name: str) -> str | None:
    """Return the start of a message if the layers that an option freezes are trained for at most one iteration."""
    end = number(setup.train(name), 0)
    if end < 0 or end == 1:
        return f'is {end:.0f}, with which BasicSR never unfreezes the layers'
    return f'is {end:.0f}, but the generator has {setup.iterations} iterations' if end >= setup.iterations > 0 else None


def find_endless_tsa(setup: Setup, *, is_loaded: bool) -> Iterator[Problem]:
    """Yield an error if EDVR's warm-up outlasts the fine-tuning of a complete checkpoint.

    Otherwise, the fusion layers are new, so the run may be the first part of a longer one, or a trial of it.
    """
    if setup.is_a('EDVRModel') and (start := _describe_endless(setup, 'tsa_iter')):
        message = f'{start}, so only the fusion layers are trained. To train the whole network, set tsa_iter: ~.'
        if not (is_loaded and setup.path('pretrain_network_g')) or setup.path('resume_state'):
            yield Problem(('train', 'tsa_iter'), message, is_harmless=True)
        elif number(setup.train('tsa_iter')) > 1:
            yield _too_late(setup, ('train', 'tsa_iter'), message)
        else:
            yield setup.mistake(('train', 'tsa_iter'), message, 'untrained_generator')


def _find_random_flow(setup: Setup) -> Iterator[Problem]:
    """Yield a problem if a flow network stays frozen at random weights. It is common to keep a pretrained one."""
    network = setup.opt.get('network_g')
    has_flow = isinstance(network, dict) and str(network.get('type')) in ('BasicVSR', 'IconVSR', 'BasicVSRPlusPlus')
    if not has_flow or not setup.is_a('VideoRecurrentModel') or setup.path('pretrain_network_g'):
        return
    if not setup.opt['network_g'].get('spynet_path') and (start := _describe_endless(setup, 'fix_flow')):
        message = (
            f'{start}, so the flow network keeps its random weights. Unless this run is a trial, set '
            'network_g.spynet_path, or fix_flow: ~.'
        )
        yield Problem(('train', 'fix_flow'), message, is_harmless=True)


def _find_endless_phases(setup: Setup) -> Iterator[Problem]:
    steps, (skipped, interval) = setup.iterations, setup.gan_schedule
    if steps // interval <= skipped // interval:
        name, value = ('net_d_init_iters', skipped) if skipped >= steps else ('net_d_iters', interval)
        yield _too_late(setup, ('train', name), f'is {value}, but the run has {steps} iterations, so {_IDLE}')
        return
    calls = (number(setup.train('total_iter')) // interval - skipped // interval) * number(setup.train('accum_iter'))
    for key, loss in setup.losses.items():
        only_t = number(loss.section.get('init_t_iters'), 0)
        if loss.kind == 'DiscriminativeSpaceLoss' and only_t > calls and not loss.idle_defaults:
            message = (
                f'is {only_t:.0f}, but the run ends after {calls:.0f} updates of T, so this loss never trains the '
                'generator. Lower it, or raise total_iter.'
            )
            yield _too_late(setup, (*key, 'init_t_iters'), message)


def _find_zero_rates(setup: Setup) -> Iterator[Problem]:
    if number(setup.train('optim_g', 'lr')) == 0:
        message = 'is 0, so the generator is not trained. Set a positive learning rate, such as 1e-4.'
        yield setup.mistake(('train', 'optim_g', 'lr'), message, 'untrained_generator')
        return
    steps, key = setup.iterations, ('train', 'scheduler')
    if not (spans := _rate_spans(setup)) or sum(length for length, _ in spans) < steps:
        return
    active = sum(length for length, factor in spans if factor)
    advice = 'Check its milestones or periods, which count iterations, and its gamma and restart_weights.'
    if active < steps and active <= max(_NEGLIGIBLE * steps, 1):
        message = f"switches off the generator's learning rate in {steps - active} of {steps} iterations. {advice}"
        yield setup.mistake(key, message, 'untrained_generator')
    elif (mean := sum(length * factor for length, factor in spans) / steps) < _NEGLIGIBLE:
        message = f"lowers the generator's mean learning rate to {mean:.2%} of optim_g.lr. {advice}"
        yield Problem(key, message, is_harmless=True)


def _rate_spans(setup: Setup) -> list[tuple[int, float]]:
    """Return the length and the largest factor of each part of one of BasicSR's learning rate schedules.

    >>> scheduler = {'type': 'MultiStepLR', 'milestones': [2, 50], 'gamma': 0.5}
    >>> _rate_spans(Setup({'train': {'scheduler': scheduler, 'total_iter': 10}}))
    [(2, 1), (8, 0.5)]
    """
    kind, steps, weights = setup.train('scheduler', 'type'), setup.iterations, setup.schedule('restart_weights') or [1]
    if kind == 'CosineAnnealingRestartLR':
        ends = [min(int(each), steps) for each in accumulate(setup.schedule('periods'), initial=0.0)]
        return list(zip((end - start for start, end in pairwise(ends)), weights, strict=False))
    if kind not in ('MultiStepLR', 'MultiStepRestartLR'):
        return []
    restarts = dict(zip(setup.schedule('restarts') or [0], weights, strict=False))
    milestones, gamma = Counter(setup.schedule('milestones')), min(number(setup.train('scheduler', 'gamma'), 0.1), 1)
    changes = sorted({0, steps, *(int(each) for each in (*restarts, *milestones) if 0 < each < steps)})
    spans, factor = [], 1.0
    for start, end in pairwise(changes):
        factor = restarts.get(start, factor * max(gamma, 0) ** milestones[start])
        spans.append((end - start, factor))
    return spans
