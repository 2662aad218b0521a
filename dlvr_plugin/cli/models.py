"""``dlvr models``: list the bundled and downloadable models, or download models ahead of time."""

import argparse
import os
import sys
from typing import Any

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError, UserError
from dlvr_plugin.tools.engine.bundled_models import DEFAULT_MODEL
from dlvr_plugin.weights.model_zoo import (
    MODELS,
    NAMED_MODELS,
    NamedModel,
    bundled_file,
    fetch_model,
    install_model,
    local_file,
    suggest_model,
)

_HEADERS = ('Name', 'Scale', 'Size', 'License', 'Author', 'Status')
_WRONG_FILE = 'wrong file'


def add_parser(commands: Any) -> None:
    """Add the ``models`` subcommand to the ``dlvr`` parser."""
    parser = commands.add_parser(
        'models',
        help='list or download pretrained models',
        description='List the bundled and downloadable models whose names work in place of a checkpoint. Downloads '
        "are verified by SHA-256 and stored in PyTorch's cache. Set TORCH_HOME to use a different folder.",
    )
    parser.add_argument(
        '--download',
        action='extend',
        nargs='+',
        metavar='NAME',
        help="download these models now. BasicSR's official files are also copied to experiments/pretrained_models, "
        'where the option files expect them',
    )
    parser.set_defaults(needs_basicsr=lambda args: args.download is not None)


def run(args: argparse.Namespace) -> int:
    """List the models, or download the requested ones. Return 1 if any download failed, otherwise 0."""
    if args.download:
        return _download(list(dict.fromkeys(args.download)))
    sys.stdout.write(_listing())
    return 0


def _download(names: list[str]) -> int:
    """Download the models in order. Continue after a failure, so that an offline user gets every address."""
    from dlvr_plugin.core.command import report_error

    for name in names:
        if name not in MODELS:
            raise InvalidValueError(
                f'--download {name} is not the name of a model.{suggest_model(name, list(MODELS))} The models are: '
                f'{", ".join(MODELS)}.'
            )
    code = 0
    for name in names:
        try:
            if isinstance(model := MODELS[name], NamedModel):
                place = str(install_model(name))
            elif model.base:
                place = f'bundled, with the remaining layers from {fetch_model(model.base)}'
            else:
                place = 'bundled, no download needed'
            sys.stdout.write(f'{name}: {place}\n')
        except UserError as error:
            report_error(error)
            code = 1
    return code


def _listing() -> str:
    """Return a table of all models, with each model's purpose on a line of its own to fit in 80 columns."""
    from dlvr_plugin.tools.report.text_table import format_table
    from dlvr_plugin.weights.downloads import cache_folder

    rows = [_row(name) for name in MODELS]
    header, rule, *lines = format_table(_HEADERS, rows).splitlines()
    entries = [f'{line}\n    {model.purpose}' for line, model in zip(lines, MODELS.values(), strict=True)]
    notes = [
        'Use a model with: dlvr restore VIDEO --model NAME',
        'Models are downloaded on first use, or with: dlvr models --download NAME',
        f'Download folder: {cache_folder()}',
        *(f'For details on the {_WRONG_FILE}: dlvr models --download {row[0]}' for row in rows if _WRONG_FILE in row),
    ]
    return '\n'.join([header, rule, *entries, '', *notes, ''])


def _row(name: str) -> tuple[str, ...]:
    if isinstance(model := MODELS[name], NamedModel):
        return name, f'{model.scale}x', _megabytes(model.size), model.license, model.author, _status(model)
    size = bundled_file(name).stat().st_size
    status = 'bundled' + ' default' * (name == DEFAULT_MODEL)
    if model.base:
        size, status = size + NAMED_MODELS[model.base].size, _status(NAMED_MODELS[model.base])
    return name, f'{model.scale}x', _megabytes(size), 'Apache-2.0', 'dlvr_plugin', status


def _status(model: NamedModel) -> str:
    from dlvr_plugin.weights.downloads import verify_cached

    if not os.path.lexists(file := local_file(model)):
        return 'not downloaded'
    try:
        verify_cached(model.url, model.sha256, file)
    except CheckpointError:
        return _WRONG_FILE
    return 'downloaded'


def _megabytes(size: int) -> str:
    return f'{size / 1e6:4.1f} MB'
