"""Decides when the plugin's classes are registered with BasicSR, and installs the patches that they need.

``import dlvr_plugin`` imports this module, so everything that needs PyTorch or BasicSR is imported inside a function.
"""

import importlib
import logging
import sys
from collections.abc import Callable
from functools import cache
from importlib.machinery import ModuleSpec
from pathlib import Path
from typing import Any

from dlvr_plugin.basicsr_integration.bug_fixes import (
    fix_bugs_in_worker,
    install_data_patches,
    patches_by_default,
)
from dlvr_plugin.basicsr_integration.hidden_fork import warn_of_hidden_fork
from dlvr_plugin.basicsr_integration.import_hook import BasicSRFinder
from dlvr_plugin.basicsr_integration.patches import moved_names
from dlvr_plugin.core.program import garbage_collection_paused, is_dlvr_command

_has_started = False


@garbage_collection_paused()
def register(package: str = 'basicsr') -> None:
    """Import BasicSR and register the plugin's classes. Calling it again has no effect.

    This happens automatically when a program has imported both the plugin and BasicSR. Nothing is registered if BasicSR
    is not installed, or if it is a fork without registries.

    Args:
        package: The package name of a fork that has renamed ``basicsr``. Such a fork gets only the losses, and its
            training states include their loss network T. Call this after the fork has registered its own classes.

    Raises:
        InvalidValueError: If the renamed package has no loss registry or no ``BaseModel``.
    """
    if package != 'basicsr':
        _register_in_renamed_fork(package)
        return
    global _has_started
    _has_started = True
    moved_names.provide_moved_module()
    from dlvr_plugin.basicsr_integration.patches import loss_states, name_conflicts, script_start
    from dlvr_plugin.core.registries import HAS_REGISTRIES

    warn_of_hidden_fork(Path.cwd())
    if is_patching := patches_by_default():
        loss_states.install()
    elif not is_dlvr_command():
        logging.getLogger('basicsr').addFilter(_report_missing_patches)
    if not HAS_REGISTRIES:
        from dlvr_plugin.basicsr_integration.patches import loss_warnings

        _register_losses()  # in the private registry, which the warnings use
        if is_patching:
            loss_warnings.install(*_loss_classes())
        return
    name_conflicts.install()
    _register_losses()  # first, because they work in every fork
    from dlvr_plugin import archs, data, metrics, models  # noqa: F401

    for file in sorted(Path(data.__file__).parent.glob('*_dataset.py')):
        importlib.import_module(f'{data.__name__}.{file.stem}')
    moved_names.provide_moved_functions()
    if is_patching:
        from dlvr_plugin.basicsr_integration.patches import flow_warp

        flow_warp.install()
        install_data_patches()
        script_start.install()
    fix_bugs_in_worker()


def _report_missing_patches(record: logging.LogRecord) -> bool:
    """Log a warning before BasicSR's first message, at which time its log file exists."""
    logger = logging.getLogger(record.name)
    logger.removeFilter(_report_missing_patches)
    logger.warning(
        'DLVR_PATCHES=0: dlvr_plugin only registers its classes. The run has no folder lock, checkpoint on signals, '
        'guard against NaN, exact resuming, temporal metrics, model names or raw LMDB records in the datasets of '
        "BasicSR. The T of LearnedPerceptualLoss is not saved. The plugin's options for the loop and the validation, "
        'such as train.freeze_g, train.amp and val.skip_frames, are ignored, and no setting is derived automatically. '
        'See docs/patches.md.'
    )
    return True


@cache
def _register_losses() -> None:
    """Register the classes that cannot register themselves, because their modules must not import BasicSR."""
    from dlvr_plugin.core.registries import ARCH_REGISTRY, LOSS_REGISTRY, register_in
    from dlvr_plugin.method.paper.loss_network import LossNetT
    from dlvr_plugin.method.recipes.texture_network import TextureNetT

    register_in(ARCH_REGISTRY)(LossNetT)
    register_in(ARCH_REGISTRY)(TextureNetT)
    for each in _loss_classes():
        register_in(LOSS_REGISTRY)(each)


def _loss_classes() -> list[type]:
    from torch import nn

    from dlvr_plugin import losses

    classes = (each for each in map(vars(losses).get, losses.__all__) if isinstance(each, type))
    return [each for each in classes if issubclass(each, nn.Module) and each is not losses.PlainLoss]


def _register_in_renamed_fork(package: str) -> None:
    """Register the losses and make the fork's models save T, without importing ``basicsr``, which may be missing."""
    from dlvr_plugin.basicsr_integration.patches import loss_states, loss_warnings, unused_losses
    from dlvr_plugin.core.errors import InvalidValueError
    from dlvr_plugin.losses.loss_lookup import use_registry

    if not all(map(str.isidentifier, str(package).split('.'))):
        raise InvalidValueError(f'package must be the name that the scripts of the fork import, got {package!r}.')
    try:
        models = [importlib.import_module(f'{package}.models.base_model').BaseModel]
        registry = importlib.import_module(f'{package}.utils.registry').LOSS_REGISTRY
    except (ModuleNotFoundError, AttributeError) as error:
        raise InvalidValueError(
            f'package must be a BasicSR fork with utils.registry.LOSS_REGISTRY and models.base_model.BaseModel, got '
            f'{package!r}: {error}. Pass the name that the scripts of the fork import.'
        ) from error
    for each in _loss_classes():
        if (name := each.__name__) not in registry:
            registry.register(each)
        elif (own := registry.get(name)) is not each:
            logging.getLogger('basicsr').warning(
                f'dlvr_plugin: {name} from {own.__module__} overrides the plugin class with the same name.'
            )
    use_registry(registry)
    loss_warnings.check_options_of(models[0])
    unused_losses.install(models[0])
    for model in models:  # also the subclasses, which may save and resume without calling their base class
        loss_states.install(model)
        models.extend(model.__subclasses__())


def register_with_basicsr() -> None:
    """Register the plugin as soon as BasicSR is imported, or at once if it already is."""
    if sys.modules.get('basicsr') is None:
        sys.meta_path.insert(0, BasicSRFinder(_import_and_register))
    else:
        moved_names.provide_moved_module()
        _register_after_imports()


@garbage_collection_paused()
def _import_and_register(import_basicsr: Callable[[], None]) -> None:
    moved_names.provide_moved_module()
    import_basicsr()
    _register_after_imports(finished='basicsr')


def _register_after_imports(finished: str = '') -> None:
    """Register now, or when the running imports of BasicSR and the plugin end, to avoid circular imports."""
    if _has_started:
        return
    for name, module in list(sys.modules.items()):
        if name.startswith(('basicsr.', 'dlvr_plugin.')) or name == 'basicsr' != finished:
            spec = getattr(module, '__spec__', None)
            if type(spec) in (ModuleSpec, _RegisteringSpec) and getattr(spec, '_initializing', False):
                spec.__class__ = _RegisteringSpec
                return
    try:
        register()
    except Exception as error:  # a program that only uses the loss must still be able to import its BasicSR
        logging.getLogger('basicsr').warning(
            f'dlvr_plugin could not be loaded completely: {error!r}. For details, call dlvr_plugin.register().'
        )


class _RegisteringSpec(ModuleSpec):
    """Detects the end of an import that has already begun, for which Python has no public hook.

    ``from dlvr_plugin.archs import ...`` imports BasicSR halfway through, and a fork may import the plugin likewise.
    """

    def __setattr__(self, name: str, value: Any) -> None:
        super().__setattr__(name, value)
        if name == '_initializing' and not value and self.name in sys.modules:
            _register_after_imports()
