"""Handles mistakes on the command line of BasicSR's scripts, which they would ignore or report with a traceback."""

import argparse
import ast
import io
import json
import os
import re
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any

import yaml

from dlvr_plugin.basicsr_integration.scripts.plugin_options import uses_plugin
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.core.system import gpus_of_run
from dlvr_plugin.core.wrappers import wrap
from dlvr_plugin.options.yaml_reader import (
    MOST_BYTES,
    KeyPath,
    OptionsError,
    check_limits,
    decode_options,
    force,
    read_file,
    read_text,
    split_key,
    value_at,
)
from dlvr_plugin.runs.checks.option_values import check_options, find_problems, is_training, refuse
from dlvr_plugin.stored.options import upgrade_option_file


@dataclass(frozen=True)
class CommandLine:
    """The option file and the overrides of a script, read before BasicSR's parser reads them."""

    file: str
    text: str  # empty if the file is missing, or is a pipe, which can be read only once
    values: Any  # the file's content with all scalars as strings, or None
    forced: list[str]

    @classmethod
    def read(cls, argv: Sequence[str]) -> 'CommandLine':
        """Raise OptionsError if the file exceeds a limit. BasicSR's parser reports all other problems."""
        try:
            args = _read_arguments(argv)
        except argparse.ArgumentError:
            return cls('', '', None, [])
        text, values = '', None
        if args.opt and os.path.isfile(args.opt):
            content = upgrade_option_file(read_regular(args.opt, most_bytes=MOST_BYTES, error=OptionsError))
            text = content.decode(json.detect_encoding(content), 'replace')  # a fork may use another encoding
            check_limits(text, args.opt)
            with suppress(yaml.YAMLError):
                values = yaml.load(text, yaml.BaseLoader)  # accepts a fork's own tags
        return cls(args.opt or '', text, values, args.force_yml)

    @property
    def num_gpu(self) -> object:
        """``num_gpu`` before BasicSR's parser resolves it and starts the launcher, or None if it is unknown."""
        forced = [text for key, _, text in (each.partition('=') for each in self.forced) if key.strip() == 'num_gpu']
        with suppress(yaml.YAMLError):
            return yaml.safe_load(str(forced[-1] if forced else value_at(self.values, ('num_gpu',)) or '~'))
        return None

    def with_colons(self, word: str) -> str:
        """Return an argument with colons in place of dots if it is an override. BasicSR would add a useless key."""
        flag, equals, rest = word.partition('=')
        start, entry = (flag + equals, rest) if flag.startswith('--') else ('', word)
        path, equals, text = entry.partition('=')
        return f'{start}{":".join(split_key(path, self.values))}{equals}{text}' if entry in self.forced else word


@contextmanager
def parsing_sections(given: CommandLine) -> Iterator[None]:
    """Temporarily make BasicSR's parser read ``KEY={...}`` as a section, which it would take for a string.

    The parser writes into every dataset, so one that is set to ``~`` is empty until ``drop_empty_datasets`` runs.
    """
    names, keys = vars(sys.modules['basicsr.utils.options']), (each.partition('=')[0] for each in given.forced)

    def convert(original: Callable[..., Any], text: Any, /, *args: Any, **kwargs: Any) -> Any:
        key = split_key(next(keys, ''), given.values)  # the parser converts each value once, in order
        is_replaced = any(each.startswith(f'{":".join(key[:n])}=') for each in given.forced for n in range(len(key)))
        if isinstance(value_at(given.values, key[:-1]), str) and not is_replaced:
            section = ':'.join(key[:-1])
            raise OptionsError(f'--force_yml: {section} is not a section. Replace all of it with {section}={{...}}.')
        if re.fullmatch(r"""\{\s*(\w+:\s|["']\w+["']:).*\}""", str(text), re.DOTALL):  # not a template such as {}x4
            return read_text(text, f'--force_yml {":".join(key)}', with_lines=False).value
        value = original(text, *args, **kwargs)
        return {} if value is None and key[:-1] == ('datasets',) else value

    stock = {name: names[name] for name in names.keys() & {'_postprocess_yml_value'}}  # a fork may lack it
    names.update({name: wrap(each, convert) for name, each in stock.items()})
    try:
        yield
    finally:
        names.update(stock)


def drop_empty_datasets(opt: Mapping[str, Any]) -> None:
    """Remove the datasets that have only the keys that BasicSR's parser adds."""
    for name, dataset in list((opt.get('datasets') or {}).items()):
        if isinstance(dataset, dict) and dataset.keys() <= {'phase', 'scale'}:
            del opt['datasets'][name]


@contextmanager
def reading_utf8() -> Iterator[None]:
    """Temporarily shadow ``open`` in BasicSR's option parser, which would read a file in the locale's encoding."""
    names = vars(sys.modules['basicsr.utils.options'])
    if 'open' in names:
        yield
        return
    names['open'] = _open_options
    try:
        yield
    finally:
        del names['open']


def _open_options(file: Any, mode: str = 'r', *args: Any, **kwargs: Any) -> Any:
    if mode not in ('r', 'rt') or args or kwargs:
        return open(file, mode, *args, **kwargs)
    with open(file, 'rb') as source:  # it may be a pipe
        content = source.read(MOST_BYTES + 1)
    if len(content) > MOST_BYTES:
        raise OptionsError(f'{file} is too large: it exceeds the limit of {MOST_BYTES} bytes.')
    check_limits(text := decode_options(content, file), str(file))
    stream = io.StringIO(text, newline=None)
    stream.name = str(file)  # for YAML's errors
    return stream


def adapt_argument(word: str) -> str:
    """Return a command-line argument in the spelling that BasicSR's parser understands."""
    if word.startswith('--local-rank'):  # passed by launchers since PyTorch 2.0
        return word.replace('-rank', '_rank', 1)
    # BasicSR knows only ~, which shells expand, and None, which is text in YAML.
    if re.fullmatch(r'[\w:]+(?<!name)(?<!suffix)=null|datasets:\w+=[Nn]one', word):
        return word.partition('=')[0] + '=~'
    if match := re.fullmatch(r'(\w[\w:]*=)(\[.*\])', word):
        return match[1] + _as_python_list(match[2])
    # --force_yml reads 1e-4 and -1 as strings. Outside of the train section, they may be names or paths.
    return re.sub(r'^(train:[\w:]+=)(?=.*[-eE])(-?\d+(\.\d*)?([eE][-+]?\d+)?)$', r'\1!!float \2', word)


def _as_python_list(text: str) -> str:
    """Translate a YAML list such as ``[conv_first, body]``, which BasicSR would evaluate as Python."""
    with suppress(SyntaxError):
        nodes = list(ast.walk(ast.parse(text)))
        is_computed = any(
            isinstance(each, (ast.Call, ast.ListComp)) or getattr(each, 'id', '') == 'torch' for each in nodes
        )
        if is_computed or not any(isinstance(each, ast.Name) for each in nodes):
            return text
    quoted = re.sub(r'(?<=[\[, ])(0\d+)(?=[\], ])', r"'\1'", text)  # clip names such as 011 are not octal numbers
    return repr(read_text(quoted, f'--force_yml {text}', with_lines=False).value)


def _read_arguments(argv: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(add_help=False, exit_on_error=False)
    flags = [word.partition('=')[0] for word in argv]
    parser.add_argument('-opt', *['--opt'] * ('-opt' not in flags))  # in some forks, --opt names the optimizer
    parser.add_argument('--force_yml', nargs='*', default=[])
    return parser.parse_known_args(argv)[0]


def describe_option_problems(argv: Sequence[str], failure: BaseException | None = None) -> str:
    """Return the problems in the option file and the overrides of a script that has failed, or ''.

    A file without the plugin's classes may have a fork's options, so only those that fit ``failure`` count.
    """
    args = _read_arguments(argv)
    if args.opt is None:
        return ''
    try:
        document = read_file(args.opt, is_script=True)
        force(document, args.force_yml)
        if _may_use_plugin(document.value):
            num_gpu = None if gpus_of_run() else 0  # BasicSR runs with fewer GPUs, but not with none
            check_options(document, is_train=is_training(document.value), num_gpu=num_gpu)
        elif failure is not None:
            _, found = find_problems(document.value, is_train=is_training(document.value))
            refuse(document, [each for each in found if each.key and _is_suspect(document.value, each.key, failure)])
            if isinstance(failure, KeyError) and failure.args == ('suffix',):
                return "BasicSR's own loop requires val.suffix. Set it to ~ to name the images after the run."
    except OptionsError as problems:
        return str(problems)
    return ''


def _is_suspect(opt: Mapping[str, Any], key: KeyPath, failure: BaseException) -> bool:
    """Return True if a failure mentions a key or its value, or may come from a number that was read as a string."""
    words = set(re.findall(r'\w+', ''.join(traceback.format_exception(failure, limit=-1, chain=False))))
    text = value if isinstance(value := value_at(opt, key), str) else ''
    is_quoted = isinstance(failure, TypeError) and re.fullmatch(r'[-+]?[\d.]+([eE][-+]?\d+)?', text)
    is_negative = isinstance(value, int) and value < 0 and 'negative' in words
    return bool(words & {key[-1], text} or is_quoted or is_negative)


def _may_use_plugin(opt: Mapping[str, Any]) -> bool:
    try:
        return uses_plugin(opt)
    except (TypeError, AttributeError):  # a value in place of a section, which the check names
        return True
