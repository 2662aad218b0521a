"""Adds the loss network T to a BasicSR model: its construction, data, log and checkpoints, but not the step.

The class that runs has no source file, because ``__new__`` creates it from the option ``host_model``. With
``host_model: EDVRModel``, ``DiscriminativeSpaceModelOverEDVRModel`` looks up its methods in this order::

    DiscriminativeSpaceModel, LossNetworkModel, HostWithLossNetwork, DelayedSchedules,
    EDVRModel, VideoBaseModel, SRModel, BaseModel

A ``super()`` call in the first row therefore ends in the host model, in the second row.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, ClassVar

import torch
from basicsr.archs import build_network
from basicsr.utils import get_root_logger
from torch import Tensor, nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import CombinedLoss, RelationMatchingLoss, SequenceLoss, add_up
from dlvr_plugin.method.paper.bundled_t import PAPER_RATE, is_bundled, narrowed
from dlvr_plugin.method.trainer_support.self_training_t import BETAS
from dlvr_plugin.models.host_contract import (
    PerceptualCalls,
    check_paired,
    explaining_batch,
    find_generator_type,
    find_host_model,
    host_models,
)
from dlvr_plugin.models.loss_network_options import LossNetworkOptions, LossNetworkTrainOptions, check_norm
from dlvr_plugin.models.windows import Window, store_window
from dlvr_plugin.weights.checkpoint import check_weights, load_weights, read_weights

_LOG_KEYS = {'l_pix': 'l_g_pix', 'l_style': 'l_g_style'}  # adds the network letter to BasicSR's loss names


if TYPE_CHECKING:
    from basicsr.models.sr_model import SRModel as HostModel
else:
    HostModel = object  # the actual base class is added in HostWithLossNetwork.__new__


@contextmanager
def replaced(model: Any, **attributes: Any) -> Iterator[None]:
    """Context manager that temporarily overrides attributes of a model."""
    originals = {name: getattr(model, name) for name in attributes}
    model.__dict__.update(attributes)
    try:
        yield
    finally:
        model.__dict__.update(originals)


class DelayedSchedules(HostModel):
    """Mixin for a model whose last optimizer belongs to T."""

    options: LossNetworkOptions

    def setup_schedulers(self) -> None:
        """Set up the learning rate schedulers. T uses ``train.scheduler_t``, which defaults to ``train.scheduler``."""
        train = self.opt['train']
        scheduler_t = dict(train.get('scheduler_t') or train['scheduler'])
        *optimizers_g, optimizer_t = self.optimizers
        with replaced(self, optimizers=optimizers_g):
            super().setup_schedulers()
        with replaced(self, optimizers=[optimizer_t], opt={**self.opt, 'train': {**train, 'scheduler': scheduler_t}}):
            super().setup_schedulers()

    def update_learning_rate(self, current_iter: int, warmup_iter: int = -1, *args: Any, **kwargs: Any) -> None:
        """Step the schedulers. T's scheduler starts at iteration 1, and G's starts after ``init_t_iters``."""
        counts = self.schedule_iters(current_iter)
        for optimizer, schedule, count in zip(self.optimizers, self.schedulers, counts, strict=True):
            if count > 0:
                with replaced(self, optimizers=[optimizer], schedulers=[schedule]):
                    super().update_learning_rate(count, warmup_iter, *args, **kwargs)

    def schedule_iters(self, current_iter: int) -> list[int]:
        """Return the iteration number for each learning rate scheduler.

        The generator's schedulers start counting after the ``init_t_iters`` iterations that pretrain the loss network.
        """
        generator_iter = current_iter - self.options.init_t_iters
        return [generator_iter] * (len(self.schedulers) - 1) + [current_iter]


def _has_relation_loss(loss: Any) -> bool:
    if isinstance(loss, CombinedLoss):
        return any(map(_has_relation_loss, loss.losses))
    return isinstance(loss, RelationMatchingLoss)


class HostWithLossNetwork(DelayedSchedules):
    """The base of ``LossNetworkModel``, which defines the step and ``learn_from_t``."""

    TrainOptions: ClassVar[type[Any]] = LossNetworkTrainOptions
    network_letters: ClassVar = ('t',)
    host_models: ClassVar = staticmethod(host_models)
    Options: ClassVar[type[LossNetworkOptions]]
    without_window: ClassVar[str]  # start of the log message for datasets that return single frames

    options: LossNetworkOptions
    sample_window: Window  # the last batch as the dataset returned it
    window: Window  # the last batch after the host model's augmentation
    num_frame: int  # frames per sample in the last batch
    radius: int  # temporal radius for the last batch, 0 for single images
    generator_iter: int  # G's own iteration count, from 1; 0 or negative while only T is trained
    cri_perceptual: Any  # the perceptual loss that the host model calls
    perceptual_loss: nn.Module | None  # the loss that the host model built from perceptual_opt
    log_dict: dict[str, Any]  # tensors or numbers from the last batch, by name
    sequence_losses: list[SequenceLoss]  # T's losses on the last batch, one per call of cri_perceptual

    def __new__(cls, opt: dict[str, Any]) -> Any:
        """Create an instance of a class that inherits from both this class and the ``host_model`` class."""
        host_model = find_host_model(opt)
        return super().__new__(type(f'{cls.__name__}Over{host_model.__name__}', (cls, host_model), {}))

    def __init__(self, opt: dict[str, Any]) -> None:
        host_model = find_host_model(opt)
        self.generator_type = find_generator_type(opt, host_model)
        self.perceptual_calls = PerceptualCalls(host_model.__name__)
        if opt['is_train']:
            self.options = self.Options.from_options(opt)
            self.options.check_generator(self.generator_type)
            pixel_opt = opt['train'].get('pixel_opt', {'type': 'HuberLoss'})
            self.has_pixel_loss = bool(pixel_opt)
            # BasicSR requires at least one loss, and the loss from T is only added after that check.
            opt = {**opt, 'train': {**opt['train'], 'pixel_opt': pixel_opt or {'type': 'HuberLoss'}}}
        super().__init__(opt)

    def init_training_settings(self) -> None:
        """Build T, run the host model's setup, and install ``learn_from_t`` as the perceptual loss."""
        self.said_no_window = False
        self.generator_losses: dict[str, Tensor] = {}
        self.sequence_losses = []
        self.t_is_due = False  # whether T has gradients to apply
        self._build_net_t()
        super().init_training_settings()
        # The host model's step calls cri_perceptual(output, gt), which is the only place where it hands over G's
        # output. Unlike a normal loss, learn_from_t therefore also runs T's backward pass, on a detached copy of that
        # output, so that T runs only once. The returned loss carries G's precomputed gradient, which the host model's
        # backward() passes on to G. T's optimizer steps afterward, in LossNetworkModel.optimize_parameters.
        self.perceptual_loss, self.cri_perceptual = self.cri_perceptual, self.learn_from_t
        if not self.has_pixel_loss:
            self.cri_pix = None
        for key, loss in (('pixel_opt', vars(self).get('cri_pix')), ('perceptual_opt', self.perceptual_loss)):
            # The loss itself would fail only after init_t_iters iterations.
            if _has_relation_loss(loss) and self.generator_type != 'recurrent':
                raise InvalidValueError(
                    f'train.{key}: RelationMatchingLoss requires neighboring frames, which {self.opt["model_type"]} '
                    'passes only to its own T. Remove this loss, or use it with model_type: EDVRModel.'
                )

    def _build_net_t(self) -> None:
        net_t = build_network(self.opt['network_t'])
        check_norm(getattr(net_t, 'norm', None), on_gpu=self.device.type == 'cuda')
        self.options = self.options.for_network(net_t, self.opt['train'].get(self.options.section) or {})
        path = self.opt['path']
        if file := path.get('pretrain_network_t'):
            if is_bundled(file):
                weights = narrowed(read_weights(file), net_t)
                check_weights(weights, net_t.state_dict(), where='The bundled T', network=type(net_t).__name__)
                net_t.load_state_dict(weights)
            else:
                load_weights(net_t, file, param_key=path.get('param_key_t', 'params'))
            get_root_logger().info(f'Loaded the loss network T from {file}.')
        self.net_t = self.model_to_device(net_t.train())
        self.print_network(self.net_t)

    def setup_optimizers(self) -> None:
        """Set up the host model's optimizers, then T's optimizer."""
        super().setup_optimizers()
        optim_t = dict(self.opt['train'].get('optim_t') or {'type': 'Adam', 'lr': PAPER_RATE, 'betas': BETAS})
        self.optimizer_t = self.get_optimizer(optim_t.pop('type'), self.net_t.parameters(), **optim_t)
        self.optimizers.append(self.optimizer_t)

    def feed_data(self, data: dict[str, Any], *args: Any, **kwargs: Any) -> None:
        """Pass the generator's input to the host model, and store the ground-truth window for T.

        ``data`` contains ``lq`` (B, C, h, w) or (B, T, C, h, w), and ``gt`` (B, C, H, W) or (B, T, C, H, W).

        Raises:
            InvalidValueError: If a training batch is missing ``lq`` or ``gt``, or has too few frames for T's window.
        """
        check_paired(self, data)
        tensors = {name: value for name, value in data.items() if torch.is_tensor(value)}
        data = {**data, **{name: value.to(self.device, non_blocking=True) for name, value in tensors.items()}}
        if self.is_train:
            store_window(self, data)
        if self.generator_type == 'image' and data['lq'].dim() == 5:
            data['lq'] = data['lq'][:, data['lq'].shape[1] // 2]
        with explaining_batch(self, data):
            super().feed_data(data, *args, **kwargs)

    def validation(self, *args: Any, **kwargs: Any) -> Any:
        """Run the host model's validation, which does not use the loss network."""
        with replaced(self, is_train=False):
            return super().validation(*args, **kwargs)

    def keep_for_log(self, losses: dict[str, Tensor]) -> None:
        """Accumulate generator losses for logging and for the divergence check before the optimizer step."""
        for name, value in losses.items():
            before = self.generator_losses.get(name)
            self.generator_losses[name] = value.detach() if before is None else before + value.detach()

    def current_losses(self) -> list[Tensor]:
        """Return the current generator and loss network losses, so that they can be checked for NaN and inf."""
        return [*self.generator_losses.values(), *(loss.total for loss in self.sequence_losses)]

    def reduce_loss_dict(self, loss_dict: dict[str, Tensor]) -> dict[str, Tensor]:
        """Prepare the losses for logging: rename BasicSR's keys and add the loss network's losses and accuracies."""
        losses = {_LOG_KEYS.get(name, name): value for name, value in loss_dict.items()}
        for name in ('l_percep', 'l_g_percep'):  # the sum of the individual losses added below
            losses.pop(name, None)
        losses.update(self.generator_losses)
        self.generator_losses = {}
        if self.sequence_losses:
            losses.update(self.values_of_t())
        return super().reduce_loss_dict(losses)

    def values_of_t(self) -> dict[str, Tensor]:
        """Return the loss network's losses and accuracies for logging."""
        loss = add_up(self.sequence_losses)
        return {'l_t_real': loss.real, 'l_t_fake': loss.fake, 't_acc_real': loss.acc_real, 't_acc_fake': loss.acc_fake}

    def save(self, epoch: int, current_iter: int, *args: Any, **kwargs: Any) -> Any:
        """Save T, the host model's networks, and the training state, which includes T's optimizer and scheduler."""
        self.save_network(self.net_t, 'net_t', current_iter)
        return super().save(epoch, current_iter, *args, **kwargs)
