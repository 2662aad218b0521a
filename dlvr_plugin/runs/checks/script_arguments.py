"""Finds the wrong kind of option file, and overrides without effect, on the command line of BasicSR's scripts."""

from collections.abc import Mapping
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError


def check_training_file(opt: Mapping[str, Any]) -> None:
    """Raise InvalidValueError if the options cannot be used for training."""
    if not opt.get('train'):
        raise InvalidValueError(f'{opt["name"]} has no train section. Run a test file with python -m basicsr.test.')


def warn_of_wrong_arguments(opt: Mapping[str, Any]) -> None:
    """Log a warning for a training file in a test, and for each override that has dots instead of colons."""
    if not opt['is_train'] and 'train' in (opt.get('datasets') or ()):
        get_logger().warning(
            f'{opt["name"]} is a training file, so this also tests its training set, and loads path.pretrain_network_g '
            'instead of its result. Pass the matching test file to -opt.'
        )
    for key in map(str, opt):
        if '.' in key and key.partition('.')[0] in opt:
            get_logger().warning(f'{key} has no effect. With --force_yml, write {key.replace(".", ":")}=VALUE.')
