"""Starts the generator's learning rate schedules after the phase that trains only the loss network T."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from dlvr_plugin.models.loss_network_options import LossNetworkOptions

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
