"""Runs one task: prepares its data, trains each method, and compares the results."""

import argparse

from clip_sets import prepare_set
from comparison import Comparison
from dino import load_dino
from fine_tuning import Method, Model, fine_tune
from tables import best_method
from tasks import (
    BLENDED,
    FROZEN,
    GAN,
    L1,
    LPIPS,
    LPIPS_TERMS,
    OURS,
    PAPER,
    PAPER_TERMS,
    PREVIOUS,
    VALIDATION,
    Task,
)

QUICK_ITERATIONS, TUNING_ITERATIONS = 500, 150
_LPIPS_WEIGHTS = (0.3, 0.1, 1.0)  # the networks are compared at the first one
# Iterations per iteration of ours, so that LPIPS gets at least our number of iterations and about our CPU time.
_LPIPS_LENGTHS = {'alex': 1.3, 'squeeze': 1.3, 'vgg': 1.0}
_PAPER_LENGTH = 4.5  # its short schedule, which restores one frame per iteration instead of four


class Benchmark(Comparison):
    """One task with the arguments of run.py. All finished steps are reused."""

    def __init__(self, task: Task, args: argparse.Namespace) -> None:
        super().__init__(task, args)
        load_dino()  # a failed download should end the command before it trains
        if task.cached:
            prepare_set(task, 'train', task.cached, args.device)
        prepare_set(task, VALIDATION, task.sets[VALIDATION], args.device)

    def lpips(self, net: str, weight: float, iterations: int) -> Method:
        """Return L1 + LPIPS with the random shift of our loss, which hides the strides of the network."""
        file = getattr(self.args, 'lpips_weights' if net == 'alex' else f'{net}_weights')
        loss = {'type': 'LPIPSLoss', 'net': net, 'loss_weight': weight, 'random_shift': 16}
        return Method(loss | {'weights': file and str(file)}, round(iterations * _LPIPS_LENGTHS[net]))

    def with_terms(self, length: int) -> dict[str, Method]:
        """Return the paper's method, and both it and LPIPS with the antialiasing terms of our loss."""
        terms, paper = {'type': 'AntialiasingLoss'}, Method(None, round(length * _PAPER_LENGTH), is_paper=True)
        lpips = self.lpips('alex', self.task.lpips['alex'], length)
        return {
            LPIPS_TERMS: lpips._replace(pixel_loss=terms | {'l1_weight': 1.0}),
            PAPER: paper,
            PAPER_TERMS: paper._replace(loss=terms | {'loss_weight': 0.03}),  # the slope of its pixel loss
        }

    def methods(self) -> dict[str, Method]:
        """Return the methods to train. The blind pairs compare the last one with the others."""
        is_quick = self.args.mode == 'quick'
        length = self.args.iterations or (QUICK_ITERATIONS if is_quick else self.task.iterations)
        ours = {OURS: Method({'type': 'LearnedPerceptualLoss'}, length)}
        added = {name: Method(loss, length, self.args.imports) for name, loss in self.args.loss}
        if is_quick:
            return ours | added
        frozen = {'type': 'FrozenBackboneLoss'}
        previous = {'type': 'LearnedPerceptualLoss', 'recipe': 'backbone', 'excess_weight': self.task.excess_weight}
        rivals = {
            L1: Method(None, length),
            **{LPIPS[net]: self.lpips(net, weight, length) for net, weight in self.task.lpips.items()},
            **(self.with_terms(length) if self.task.paper else {}),
            FROZEN: Method(frozen, length, ['scripts/benchmarks/quality/frozen_loss.py']),
            PREVIOUS: Method(previous, length),
        }
        return {name: each for name, each in rivals.items() if name in (self.args.rivals or rivals)} | ours | added

    def tune_lpips(self) -> list[Model]:
        """Compare the networks of LPIPS, and then the weights for the best network. Return all trained models."""
        length, tried = self.args.iterations or TUNING_ITERATIONS, {}

        def best_of(*settings: tuple[str, float]) -> tuple[tuple[str, float], list[Model]]:
            tried.update({f'{net} x {weight:g}': (net, weight) for net, weight in settings})
            methods = {label: self.lpips(*each, length) for label, each in tried.items()}
            models = fine_tune(self.task, methods, self.args.seeds, self.out)
            return tried[best_method(self.score(models[1:]))], models

        (net, _), _ = best_of(*((net, _LPIPS_WEIGHTS[0]) for net in _LPIPS_LENGTHS))
        best, models = best_of(*((net, weight) for weight in _LPIPS_WEIGHTS))
        print(f'The best setting for {self.task.name} is {best}. tasks.py has {self.task.lpips}.')
        return models

    def run(self) -> None:
        """Train all methods, add the published GAN and the blended control, and report the results."""
        mode = self.args.mode
        models = (
            self.tune_lpips() if mode == 'tuning' else fine_tune(self.task, self.methods(), self.args.seeds, self.out)
        )
        if self.task.gan and mode == 'test':
            models.insert(1, Model(GAN, self.task.gan))
        baseline = OURS if self.args.loss else PREVIOUS
        blend, last = baseline + BLENDED, -len(self.args.seeds)
        pairs = zip((each for each in models if each.method == baseline), models[last:], strict=False)
        models[last:last] = [Model(blend, old.weights, old.seed, psnr_of=new.weights) for old, new in pairs]
        self.report(models)
