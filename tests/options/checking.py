"""Option files of the repository, and what is wrong with options, line by line."""

import json
from pathlib import Path

import torch

from dlvr_plugin import host
from dlvr_plugin.options.find_problems import find_problems
from dlvr_plugin.options.problems import OptionsError, dotted
from dlvr_plugin.options.yaml_reader import Document, read_file
from dlvr_plugin.training.dry_run import try_run
from tests.helpers import REPOSITORY


def lines(opt, *, is_train=True):
    """Return what options say themselves."""
    _, problems = find_problems(opt, is_train=is_train, num_gpu=torch.cuda.device_count())
    return [f'{dotted(problem.key)}: {problem.message}' for problem in problems]


def refusal(opt):
    """Return what a run says before it writes anything, '' for nothing."""
    host.apply()
    try:
        try_run(Document('x.yml', json.loads(json.dumps(opt))), Path('nowhere'))
    except OptionsError as error:
        return str(error).partition('x.yml:\n')[2].removeprefix('x.yml: ')
    return ''


def read(name):
    return read_file(REPOSITORY / 'options' / name).value
