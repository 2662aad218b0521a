"""Helpers that read the repository's option files and return validation errors as strings."""

import json
from pathlib import Path

import torch

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.options.yaml_reader import Document, OptionsError, dotted, read_file
from dlvr_plugin.runs.checks.option_values import find_problems
from dlvr_plugin.runs.pipelines.dry_run import try_run
from tests.helpers import REPOSITORY


def lines(opt, *, is_train=True):
    """Return one line for each problem that static validation finds."""
    _, problems = find_problems(opt, is_train=is_train, num_gpu=torch.cuda.device_count())
    return [f'{dotted(problem.key)}: {problem.message}' for problem in problems]


def refusal(opt):
    """Return the error message from a dry run of the options, or an empty string if the dry run succeeds."""
    apply_patches()
    try:
        try_run(Document('x.yml', json.loads(json.dumps(opt))), Path('nowhere'))
    except OptionsError as error:
        return str(error).partition('x.yml:\n')[2].removeprefix('x.yml: ')
    return ''


def read(name):
    return read_file(REPOSITORY / 'options' / name).value


def set_key(opt, key, value):
    *sections, name = key.split('.')
    for section in sections:
        opt = opt.setdefault(section, {})
    opt[name] = value
