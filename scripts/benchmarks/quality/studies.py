"""Repeat a one-off experiment of the docs, such as the paper's long schedule. An interrupted run resumes.

studies.yml lists the commands of each study. They download the photographs and the weights of the metrics.

For on_video, put inputs/G of https://github.com/yhjo09/VSR-DUF in datasets/Vid4/GT, and run
dlvr models --download basicvsr-vimeo-bi. A virtual camera films the training clips from the benchmark's photographs,
and the test uses the paper's protocol.
"""

import argparse
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from flags import add_shared_flags, enter_checkout, existing_file, positive

CONTENT = yaml.safe_load(Path(__file__).with_suffix('.yml').read_bytes())
_PROGRAMS = {'python': [sys.executable], 'dlvr': [sys.executable, '-m', 'dlvr_plugin.cli']}
_FLAGS = {  # that each word of a command passes on
    'EVALUATE_FLAGS': ('lpips_weights', 'dists_weights', 'device', 'jobs'),
    'IMAGE_FLAGS': ('lpips_weights', 'vgg_weights', 'device'),
    'CROP_FLAGS': ('lpips_weights', 'vgg_weights', 'footage', 'answers', 'curves'),
}


def expand(lines: list[str], *values: str) -> Iterator[list[str]]:
    """Yield the words of each command. A line that starts with the name of a step stands for the step's lines."""
    for line in lines:
        words = shlex.split(line.format(*values, **CONTENT['paths']))
        yield from expand(CONTENT['steps'][words[0]], *words[1:]) if words[0] in CONTENT['steps'] else [words]


def with_flags(word: str, given: dict[str, Any]) -> Iterator[str]:
    """Yield a word of a command, or the user's flags that it stands for."""
    if word == 'SWEEP_FLAGS':
        yield from ['--force_yml', f'measure:lpips_weights={given["lpips_weights"]}'] if given['lpips_weights'] else []
    elif word not in _FLAGS:
        yield word
    for name in filter(given.get, _FLAGS.get(word, ())):
        yield f'--{name.replace("_", "-")}'
        yield from map(str, {'curves': [], 'footage': given[name]}.get(name, [given[name]]))


def main() -> int:
    """Check the arguments, and run the commands until one fails."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('study', nargs='+', help=', '.join(CONTENT['studies']))
    add_shared_flags(parser)
    parser.add_argument('--jobs', type=positive, help='processes of dlvr evaluate')
    parser.add_argument('--footage', type=existing_file, nargs='+', help='on_footage: videos for the blind pairs')
    parser.add_argument('--answers', type=existing_file, help="on_footage: a rater's answers")
    parser.add_argument('--curves', action='store_true', help='on_footage: plot all checkpoints')
    args = parser.parse_args()
    if (study := ' '.join(args.study)) not in CONTENT['studies']:
        parser.error(f'expected one of the studies {", ".join(CONTENT["studies"])}, got {study!r}.')
    commands = list(expand(CONTENT['studies'][study]))
    used = {name for words in commands for word in words for name in _FLAGS.get(word, ())}
    if unused := [name for name in ('jobs', 'footage', 'answers', 'curves') if vars(args)[name] and name not in used]:
        parser.error(f'--{unused[0]} has no effect on {study}. Remove it.')
    enter_checkout(args)
    given = vars(args) | {'dists_weights': args.vgg_weights}
    for words in commands:
        if words[0] == 'unless' and Path(words[1]).exists():
            continue
        program, *rest = words[2:] if words[0] == 'unless' else words
        if program == 'fail':
            sys.exit(f'{words[1]} is missing. {rest[0]}')
        if code := subprocess.call([*_PROGRAMS[program], *(each for word in rest for each in with_flags(word, given))]):
            return code
    return 0


if __name__ == '__main__':
    sys.exit(main())
