"""Validates and runs the commands in the documentation."""

import argparse
import contextlib
import glob
import io
import os
import re
import shlex
from collections.abc import Iterator
from itertools import dropwhile
from pathlib import Path

from dlvr_plugin import test as test_command
from dlvr_plugin import train as train_command
from dlvr_plugin.cli import main as cli
from dlvr_plugin.options.arguments import add_run_arguments
from tests.helpers import REPOSITORY
from tests.warm_python import run_python

# Third-party programs in the docs, which are never run.
_OTHERS = ('pip', 'source', 'tensorboard', 'curl', 'playwright', 'vspipe', 'mkdocs', 'cd', 'git')
_RUNS = {'dlvr_plugin.train': train_command, 'dlvr_plugin.test': test_command}
WITH_PLUGIN = "import dlvr_plugin, runpy, sys; runpy.run_module(sys.argv.pop(1), None, '__main__', True)"
_BASICSR_SCRIPTS = ('basicsr.train', 'basicsr.test')


def _walk(parser: argparse.ArgumentParser, name: str) -> Iterator[tuple[str, argparse.ArgumentParser]]:
    yield name, parser
    for action in parser._actions:
        for word, child in (action.choices or {}).items() if isinstance(action, argparse._SubParsersAction) else ():
            yield from _walk(child, f'{name} {word}')


PARSERS = dict(_walk(cli.build_parser(), 'dlvr'))
"""The parser of each command, by full name, such as ``dlvr data prepare``."""

COMMAND_FLAGS = {
    flag
    for text in [
        *(parser.format_help() for parser in PARSERS.values()),
        *(path.read_text(encoding='utf-8') for path in REPOSITORY.glob('scripts/*/**/*.py')),
        *re.findall('# Usage:.*', (REPOSITORY / 'scripts/test.sh').read_text(encoding='utf-8')),
    ]
    for flag in re.findall(r'--[a-z][\w-]*', text)
}


def accept(words: list[str]) -> str:
    """Return the reason why a command is invalid, or an empty string."""
    while words and re.fullmatch(r'[A-Z_]+=.*', words[0]):  # environment variables
        words = words[1:]
    program, *rest = words
    if program == 'dlvr':
        return _parse(lambda: cli.parse(rest))
    if program == 'sbatch':
        return accept(['bash', *dropwhile(lambda word: word.startswith('--'), rest)])
    if program == 'torchrun':
        return accept(['python', *dropwhile(lambda word: word != '-m' and not word.endswith('.py'), rest)])
    if program == 'python' and rest[:1] == ['-m']:
        if rest[1] in (*_RUNS, *_BASICSR_SCRIPTS):
            parser = argparse.ArgumentParser()
            add_run_arguments(parser)
            return _parse(lambda: parser.parse_args(rest[2:]))
        return '' if rest[1] in ('pytest', 'venv') else f'no module {rest[1]}'
    if program in ('bash', 'python'):
        if rest[0].startswith('scripts/') and not (REPOSITORY / rest[0]).is_file():
            return f'{rest[0]} does not exist'
        unknown = [word for word in rest if word.startswith('--') and word not in COMMAND_FLAGS]
        missing = [word for word in rest if word.startswith('options/') and not (REPOSITORY / word).is_file()]
        return f'unknown: {[*unknown, *missing]}' if unknown or missing else ''
    return '' if program in _OTHERS else f'unknown program {program}'


def _parse(parse) -> str:
    """Return the parser's error or the name of a missing option file, or an empty string."""
    errors = io.StringIO()
    with contextlib.redirect_stderr(errors), contextlib.redirect_stdout(io.StringIO()):
        try:
            args = parse()
        except SystemExit as end:
            return errors.getvalue() if end.code else ''
    opt = str(getattr(args, 'opt', None) or '')
    return f'{opt} does not exist' if opt.startswith('options/') and not (REPOSITORY / opt).is_file() else ''


def run(command: str) -> int:
    """Run a command in this process, in the current folder, and return its exit code."""
    program, *words = shlex.split(command)
    words = [found for word in words for found in (_matches(word) if '*' in word else [word])]
    if program == 'dlvr':
        return cli.main(words)
    if program == 'python' and words[0] == '-m' and words[1] in _RUNS:
        return _RUNS[words[1]].main(words[2:])
    if program == 'python' and words[0] == '-m' and words[1] in _BASICSR_SCRIPTS:
        return run_python(['-c', WITH_PLUGIN, *words[1:]], env={**os.environ, 'PYTHONPATH': str(REPOSITORY)}).returncode
    raise AssertionError(f'{command}: the tests cannot run {program}. Mark the block with <!-- needs: ... -->.')


def _matches(pattern: str) -> list[str]:
    """Expand a glob pattern. For option files, return only the small ones, because other tests cover the rest."""
    found = sorted(glob.glob(pattern))
    return [each for each in found if 'small' in Path(each).parts] if pattern.startswith('options/') else found
