"""Applies the option check of the ``dlvr`` commands under BasicSR's scripts, if the option file uses the plugin.

A problem stops the run before any folder is created or archived. It is only a warning if custom code reads the option,
or if BasicSR runs the file as its author intends.
"""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, get_args

import yaml
from basicsr.models.base_model import BaseModel

from dlvr_plugin.basicsr_integration.scripts.command_line import CommandLine
from dlvr_plugin.core.basicsr_api import hash_source
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import Check, is_allowed, with_opt_out
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.registries import REGISTRIES, is_of_plugin
from dlvr_plugin.core.requirements import explain_missing_package
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.core.typed_values import plain
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.locations import find_existing_lmdbs, resolve_output_paths
from dlvr_plugin.options.yaml_reader import (
    Document,
    DuplicateKeyError,
    KeyPath,
    OptionsError,
    Problem,
    dotted,
    force,
    read_file,
    reject_duplicates,
    split_key,
    typed_sections,
    value_at,
)
from dlvr_plugin.runs.checks.option_values import drop_anchors, find_problems, find_unread_options, refuse

_CONTINUING = 'Continuing, because custom code may accept these options.'
_ACCEPTED = "Continuing, because BasicSR's scripts accept these options."
# The keys of earlier BasicSR versions, and of the models and datasets of HAT, Restormer and NAFNet.
_LEFTOVERS = re.compile(
    r'path\.strict_load|train\.(use_grad_clip|mixing_augs)'
    r'|val\.(window_size|rgb2bgr|use_image|max_minibatch|grids)'
    r'|datasets\.\w+\.(use_flip|geometric_augs|mini_batch_sizes|iters|gt_sizes)'
)


def check_duplicates(given: CommandLine, *, uses_plugin: bool) -> list[str]:
    """Raise an error for a duplicate key, or return a warning if no value is lost or no class of the plugin is named.

    The parsed options do not suffice, because the value that was lost may be the one that uses the plugin.
    """
    try:
        reject_duplicates(given.text, given.file)
    except DuplicateKeyError as error:
        words = {getattr(each, 'value', None) for each in yaml.parse(given.text, yaml.SafeLoader)}
        if uses_plugin or any(name in words and is_of_plugin(each) for kind in REGISTRIES for name, each in kind):
            reject_duplicates(given.text, given.file, is_script=True)
        return [str(error)]
    return []


def check_allow(opt: Mapping[str, Any]) -> None:
    """Raise InvalidValueError if ``allow`` has an unknown name. Unlike the other options, no script reads it."""
    allowed, names = opt.get('allow') or [], get_args(Check)
    if not isinstance(allowed, (list, tuple)):
        raise InvalidValueError(f'allow must be a list, got {allowed!r:.100}. Write [{allowed!s:.100}].')
    for name in allowed:
        if name not in names:
            hint = nearest(name, names) or f' The checks are {", ".join(names)}.'
            raise InvalidValueError(f'allow: {name!r:.100} is not the name of a check.{hint}')


def check_script_options(
    opt: dict[str, Any], args: Any, root: Path, pipeline: object
) -> tuple[GivenOptions, list[str]]:
    """Check the options of a script with BasicSR's loop, and return them as the user wrote them, and the warnings.

    Args:
        opt: The result of BasicSR's parser. In a test that may use a training file, the training set is removed.
        args: The parsed command line.
        root: The parent folder of ``experiments`` and ``results``.
        pipeline: The script's function that contains the loop.

    Raises:
        OptionsError: The options have a problem that only known code could have accepted.
    """
    is_train, unchecked = opt['is_train'], GivenOptions(Document('', {}), {}, is_script=True)
    if not is_train and is_allowed(opt, 'training_file'):
        opt['datasets'].pop('train', None)
    try:
        document = _read(args.opt, args.force_yml or [], opt)
    except OptionsError as error:  # as for a Python tag, which BasicSR's parser executes
        is_certain = Path(args.opt).is_file() and is_known_code(pipeline) and _is_of_known_classes(opt, ())
        is_certain = is_certain and all(_is_of_known_classes(opt, key) for key, _ in typed_sections(opt))
        if is_certain and not is_allowed(opt, 'unknown_options'):
            raise OptionsError(with_opt_out(str(error), 'unknown_options')) from error
        return unchecked, [f'The options are not checked: {error}']
    resolve_output_paths(document.value, root)
    find_existing_lmdbs(document.value)
    try:
        checked, problems = find_problems(document.value, is_train=is_train)
    except (ImportError, AttributeError) as error:  # a partial installation, or a fork without some classes
        return unchecked, [f'The options are not checked: {explain_missing_package(error) or error}']
    unread = find_unread_options(document, is_train=is_train)
    if document.anchors and is_known_code(pipeline) and _is_of_known_classes(opt, ()):
        problems = drop_anchors(document, problems, opt, checked)
    accepted = [each for each in problems if _is_accepted(opt, document, each)]
    problems = [each for each in problems if each not in accepted]
    is_known = bool(problems or unread) and is_known_code(pipeline)
    refuse(document, [each for each in problems if _is_certain(opt, each, is_known_script=is_known)])
    warnings = unread if is_known and _is_of_known_classes(opt, ()) else []
    for reason, found in ((_CONTINUING, problems), (_ACCEPTED, accepted)):
        try:
            refuse(document, found)
        except OptionsError as error:
            warnings.append(f'{reason} {error}')
    return GivenOptions(document, checked, is_script=True), warnings


def _read(file: str, forced: Sequence[str], opt: Mapping[str, Any]) -> Document:
    """Read the options again with their lines. An override that is not YAML for BasicSR keeps BasicSR's value."""
    document = read_file(file, is_script=True)
    for entry in forced:
        if re.fullmatch(r'(?i)[^=]*=\s*(\[.*|none|true|false|no|off)\s*|(name|val:suffix|.*_tmpl)=.*', entry):
            key = split_key(entry.partition('=')[0], document.value)
            document.set(key, plain(value_at(opt, key)), f'--force_yml {entry}')
        else:
            force(document, [entry])
    return document


def _is_accepted(opt: Mapping[str, Any], document: Document, problem: Problem) -> bool:
    """Return True for a problem that only the stricter ``dlvr`` commands have."""
    key = problem.key
    if problem.check == 'unknown_options':
        is_derived = key[0] == 'datasets' and key[-1] in ('scale', 'phase')  # the parser overwrites these
        return (
            value_at(opt, key) == value_at(document.value, key)
            if is_derived
            else bool(_LEFTOVERS.fullmatch(dotted(key)))
        )
    is_unordered = key[-1] == 'milestones' and isinstance(value_at(opt, key), (list, tuple))
    return problem.check is None and (problem.is_loose or is_unordered or (key[0] == 'logger' and not opt['is_train']))


def _is_certain(opt: Mapping[str, Any], problem: Problem, *, is_known_script: bool) -> bool:
    if problem.check not in (None, 'unknown_options', 'ignored_options'):
        return True
    return is_known_script and _is_of_known_classes(opt, problem.key)


def _is_of_known_classes(opt: Mapping[str, Any], key: KeyPath) -> bool:
    """Return True if only known code reads an option: the model, and the classes of the sections around it."""
    is_of_optimizer = len(key) > 2 and str(key[1]).startswith('optim_')
    if is_of_optimizer and hash_source(BaseModel.get_optimizer) != stock_hash('BaseModel.get_optimizer'):
        return False  # BasicSR's master branch has more optimizers than the schema
    types = (value_at(opt, (*key[:length], 'type')) for length in range(1, len(key) + 1))
    names = [str(each) for each in (opt.get('model_type'), opt.get('host_model'), *types)]
    registered = (
        each for kind in REGISTRIES for name, each in kind if {name, name.removesuffix('_basicsr')} & {*names}
    )
    return all(map(is_known_code, registered))
