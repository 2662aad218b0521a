"""Support for models with a custom validation loop, such as HAT, which pads and tiles its input.

Custom loops do not support temporal metrics, and frames from different clips overwrite each other when saved. If the
config requires features that a custom loop lacks, the plugin calls the loop only for inference, one sample at a time,
and handles metrics and image saving itself.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

from torch import Tensor

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger, hash_source
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.core.wrappers import Function, positional_names, wrap
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.runs.evaluation.measuring import find_spec

# Other keys of a parameter group can be a state, such as the mode in which a schedule-free optimizer holds the weights.
_SCHEDULED = ('lr', 'initial_lr', 'momentum', 'betas', 'weight_decay')
_PARAMETERS = ('dataloader', 'current_iter', 'tb_logger', 'save_img')


class ValidationCall(NamedTuple):
    """A call of a model's own ``validation`` method. A fork may have renamed, added or reordered its parameters."""

    method: Function
    args: tuple[Any, ...]
    kwargs: dict[str, Any]

    def get(self, name: str) -> Any:
        """Return the argument for a parameter of ``BaseModel.validation``, or None if the call has none."""
        given = {**dict(zip(self._names(), self.args, strict=False)), **self.kwargs}
        return given.get(self._own_name(name))

    def run(self, **values: Any) -> Any:
        """Make the call. ``values`` replace the arguments for these parameters of ``BaseModel.validation``."""
        names = dict(enumerate(self._names()))
        values = {self._own_name(name): each for name, each in values.items()}
        args = [values.get(names.get(index, ''), each) for index, each in enumerate(self.args)]
        return self.method(*args, **{name: values.get(name, each) for name, each in self.kwargs.items()})

    def _names(self) -> Sequence[str]:
        names = positional_names(self.method)  # a method with *args passes the others to BasicSR's
        return [*names, *(each for each in _PARAMETERS[len(names) :] if each not in names)]

    def _own_name(self, name: str) -> str:
        names, index = self._names(), _PARAMETERS.index(name)
        is_renamed = name not in (*names, *self.kwargs) and index < len(names) and names[index] not in _PARAMETERS
        return names[index] if is_renamed else name


def has_stock_loop(model: type[Any]) -> bool:
    """Return True if a model class uses one of BasicSR's standard validation loops, which the plugin replaces."""
    is_restoring = issubclass(model, from_basicsr('models.sr_model', 'SRModel'))
    return is_restoring and not capabilities_of({}, model).own_validation.intersection(model.__mro__)


def keeps_own_loop(model: Any, dataset: Any) -> bool:
    """Return True if the model has a custom validation loop that can be used as is for this dataset and config.

    Raises:
        InvalidValueError: If the ``val`` options require features that are unavailable with the model's custom loop.
    """
    if has_stock_loop(type(model)):
        return False
    val = model.opt['val']
    options, defaults = vars(ValidationOptions.from_section(val)), vars(ValidationOptions())
    if options['nan'] == 'leave-out':  # a custom loop does not stop at a NaN value either
        del options['nan']
    needs = [f'val.{name}' for name in options if name not in ('pbar', 'missing') and options[name] != defaults[name]]
    metrics = (val.get('metrics') or {}).items()
    needs += [f'val.metrics.{name}' for name, metric in metrics if find_spec(metric).looks_at != 'frame']
    takes_clips = isinstance(model, from_basicsr('models.video_base_model', 'VideoBaseModel'))
    if takes_clips or not isinstance(model, from_basicsr('models.sr_model', 'SRModel')):
        if needs:
            raise InvalidValueError(
                f'{", ".join(needs)}: not supported because {_name(model)} has a custom validation loop. Remove the '
                'listed options and run dlvr evaluate on the saved frames instead.'
            )
        return True
    # A fork's script may use the result of its own method, which a call per frame cannot provide.
    has_own_method = hash_source(type(model).validation) != stock_hash('BaseModel.validation')
    may_use_result = has_own_method and not (capabilities_of(model.opt).has_safeguards or is_of_plugin(type(dataset)))
    return not needs and (may_use_result or not getattr(dataset, 'data_info', None))


class _OneSample:
    """A minimal data loader that yields a single batch."""

    def __init__(self, dataset: Any, batch: dict[str, Any]) -> None:
        self.dataset, self._batch = dataset, batch

    def __len__(self) -> int:
        return 1

    def __iter__(self) -> Iterator[dict[str, Any]]:
        yield self._batch


def restore_with_own_loop(
    model: Any, dataset: Any, batch: dict[str, Any], call: ValidationCall | None = None
) -> dict[str, Tensor]:
    """Restore one batch with the model's custom validation loop, and return the output of ``get_current_visuals``.

    Metrics and image saving are disabled while the loop runs. The other arguments of ``call`` are passed on.

    Raises:
        InvalidValueError: If the loop does not call ``get_current_visuals`` exactly once, or reads the metrics.
    """
    call = call or ValidationCall(type(model).validation.__get__(model), (None,) * len(_PARAMETERS), {})
    opt, own, found = model.opt, vars(model).get('get_current_visuals'), []

    def record(get_visuals: Function, /, *args: Any, **kwargs: Any) -> Any:
        visuals = get_visuals(*args, **kwargs)
        found.append(for_each_tensor(visuals, Tensor.clone))  # tensor2img clamps in place
        return visuals

    model.opt = {**opt, 'dist': False, 'val': {'suffix': None, **opt['val'], 'metrics': None, 'pbar': False}}
    model.get_current_visuals = wrap(model.get_current_visuals, record)
    try:
        with _schedules_kept(model):
            call.run(dataloader=_OneSample(dataset, batch), current_iter=0, tb_logger=None, save_img=False)
    except AttributeError as error:
        if 'metric_results' not in str(error):
            raise
        raise InvalidValueError(_describe_conflict(model, 'reads the metrics')) from error
    finally:
        model.opt = opt
        del model.get_current_visuals
        if own is not None:
            model.get_current_visuals = own
    if len(found) != 1 or 'result' not in found[0]:
        raise InvalidValueError(
            f'The model {_name(model)} has a custom validation loop that does not return its output through '
            'get_current_visuals, so clip datasets, temporal metrics and val.skip_frames are not supported. Use '
            'PairedImageDataset with per-frame metrics, or override test() instead of the validation loop.'
        )
    return {**{name: batch[name] for name in ('lq', 'gt') if name in batch}, **found[0]}


def _describe_conflict(model: Any, action: str) -> str:
    return (
        f"The validation loop of {_name(model)} {action}, but clip datasets and the plugin's val options call it once "
        "per frame, without metrics. Use PairedImageDataset with only BasicSR's val options and metrics."
    )


@contextmanager
def _schedules_kept(model: Any) -> Iterator[None]:
    """Undo changes to the optimizers' settings and the schedulers, which would otherwise add up over the frames."""
    groups = [group for each in model.optimizers for group in each.param_groups]
    settings = [{key: group[key] for key in _SCHEDULED if key in group} for group in groups]
    schedulers: list[object] = list(model.schedulers)
    for each in schedulers:  # SequentialLR and warm-up wrappers contain further schedulers
        parts = [*vars(each).values(), *getattr(each, '_schedulers', ())]
        schedulers += [inner for inner in parts if hasattr(inner, 'last_epoch') and inner not in schedulers]
    states = [{'schedulers': list(model.schedulers)}, *(_copied(vars(each)) for each in schedulers)]
    try:
        yield
    finally:
        places: list[Any] = [*groups, vars(model), *map(vars, schedulers)]
        for place, saved in zip(places, [*settings, *states], strict=True):
            if _is_same({key: place.get(key) for key in saved}, saved):
                continue
            if not hasattr(model, '_dlvr_keeps_rates'):
                get_logger().warning(f'{_describe_conflict(model, "changes the learning rate")} Ignoring the change.')
            model._dlvr_keeps_rates = True
            place.update(saved)


def _copied(value: Any) -> Any:
    """Copy nested lists and dicts. Parameters, optimizers and functions must keep their identity."""
    if type(value) in (dict, Counter):  # MultiStepLR counts its milestones
        return type(value)({key: _copied(each) for key, each in value.items()})
    return list(map(_copied, value)) if type(value) is list else value


def _is_same(value: Any, copied: Any) -> bool:
    if type(value) is type(copied) and type(value) in (dict, Counter):
        return value.keys() == copied.keys() and all(_is_same(each, copied[key]) for key, each in value.items())
    if type(value) is type(copied) is list:
        return len(value) == len(copied) and all(map(_is_same, value, copied))
    return value is copied or (isinstance(value, (int, float)) and value == copied)


def _name(model: Any) -> str:
    return str(model.opt.get('host_model') or type(model).__name__)
