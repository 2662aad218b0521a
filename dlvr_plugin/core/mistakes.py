"""The checks that stop a run at a certain mistake, and the top-level option ``allow``, which overrides them."""

from collections.abc import Mapping
from typing import Any, Literal

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import UserError

Check = Literal[
    'broadcast',
    'changed_options',
    'frame_order',
    'ignored_options',
    'interlaced_video',
    'large_offsets',
    'missing_data',
    'new_loss_network',
    'non_finite_weights',
    'other_basicsr',
    'outweighed_loss',
    'oversized_ground_truth',
    'partial_weights',
    'random_weights',
    'test_clips_in_training',
    'training_file',
    'unknown_options',
    'untrained_generator',
    'unused_loss',
    'wrong_frame',
]


def is_allowed(opt: Mapping[str, Any], check: Check) -> bool:
    """Return True if the options override a check. A fork's script does not validate the type of ``allow``."""
    allowed = opt.get('allow')
    return isinstance(allowed, (list, tuple, str)) and check in allowed


def with_opt_out(message: str, check: Check) -> str:
    """Append the sentence that names the opt-out to the message of an error.

    >>> with_opt_out('The test has no weights.', 'random_weights')
    'The test has no weights. If this is intended, add the top-level option allow: [random_weights].'
    """
    return f'{message} If this is intended, add the top-level option allow: [{check}].'


def report(opt: Mapping[str, Any], check: Check, message: str, error: type[UserError], *, stops: bool) -> None:
    """Log a mistake that ``allow`` lists. Raise ``error`` for any other one if it ``stops`` the run, or else warn."""
    if is_allowed(opt, check):
        get_logger().info(f'Continuing, because allow lists {check}: {message}')
    elif stops:
        raise error(with_opt_out(message, check))
    else:
        get_logger().warning(message)
