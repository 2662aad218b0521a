"""The description of the options, written down: as a JSON Schema for editors, and as tables for people."""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from dlvr_plugin.core.outputs import write_outputs
from dlvr_plugin.core.registries import ARCH_REGISTRY, DATASET_REGISTRY, LOSS_REGISTRY, METRIC_REGISTRY, MODEL_REGISTRY
from dlvr_plugin.core.typed_values import as_yaml, words_for
from dlvr_plugin.options.basicsr_models import declared_of
from dlvr_plugin.options.declare import declared_by, section_of
from dlvr_plugin.options.registered import IMAGE_ARGUMENTS
from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.options.sections import NOT_DECLARED, JsonSchema, Option, Section
from dlvr_plugin.options.validation_options import ValidationOptions

_INTRODUCTION = """# Options

What the plugin reads, beside the options of BasicSR. `dlvr options check FILE` compares a
file with all of this, and with what BasicSR's classes read. This page is written by
`dlvr options table --out docs/options.md`, from the declarations in the code.
"""
_TITLE = 'Options of a training run or a test'
_OF_THE_TOP = ('imports', 'generator_type', 'deterministic')

Table = tuple[str, Mapping[str, Option]]  # title and rows


def options_json_schema() -> JsonSchema:
    """Return the JSON Schema (draft 2020-12) of an option file; one with a section ``train`` is that of a training."""
    definitions: JsonSchema = {}

    def define(name: str, build: Callable[[], JsonSchema]) -> JsonSchema:
        if name not in definitions:
            definitions[name] = {}  # its place
            definitions[name] = build()
        return {'$ref': f'#/$defs/{name}'}

    return {
        '$schema': 'https://json-schema.org/draft/2020-12/schema',
        'title': _TITLE,
        'if': {'required': ['train']},
        'then': run_options(True).json_schema(define),
        'else': run_options(False).json_schema(define),
        '$defs': definitions,
    }


def format_json_schema() -> str:
    """Return the text of the schema file, with a line for each definition."""
    schema = options_json_schema()
    definitions = schema.pop('$defs')
    lines = ',\n'.join(f'{json.dumps(name)}: {json.dumps(each)}' for name, each in definitions.items())
    head = ',\n'.join(f'{json.dumps(name)}: {json.dumps(each)}' for name, each in schema.items())
    return f'{{{head},\n"$defs": {{\n{lines}\n}}}}\n'


def format_reference() -> str:
    """Return the page of the documentation, one table a section."""
    written: dict[str, str] = {}  # titles by table: sections that stand in several places are written once
    for title, options in _tables():
        written.setdefault(_format_table(options), title)
    return _INTRODUCTION + ''.join(f'\n## {title}\n\n{table}' for table, title in written.items())


def write_json_schema(path: Path) -> None:
    """Write the schema file; FileExistsError if the path is taken by any other file."""
    write_outputs({path: format_json_schema().encode()}, proof=is_json_schema, listed=False)


def is_json_schema(path: Path) -> bool:
    """Return True for a schema file that this program generated."""
    return _starts_with(path, f'"title": "{_TITLE}"')


def write_reference(path: Path) -> None:
    """Write the option reference; FileExistsError if the path is taken by any other file."""
    proof = partial(_starts_with, text='`dlvr options table --out docs/options.md`, from the declarations')
    write_outputs({path: format_reference().encode()}, proof=proof, listed=False)


def _starts_with(path: Path, text: str) -> bool:
    """Return True if a text occurs in the header of a file."""
    with path.open('rb') as file:
        return text.encode() in file.read(400)


def _tables() -> Iterator[Table]:
    """Yield what the plugin's own classes read, and what its training loop does."""
    over = run_options(True).sections['DiscriminativeSpaceModel'].merged()
    yield 'Top of the file', {name: over.options[name] for name in ('host_model', *_OF_THE_TOP)}
    for name, arch in _own(ARCH_REGISTRY):
        letter = 'g' if hasattr(arch, 'spec') else 't'
        yield from _with_inner(f'`network_{letter}`, `type: {name}`', section_of(arch).options)
    yield from _with_inner('`train`, of every model', section_of(RunOptions, skip=('keep_last',)).options, 'train.')
    for name, model in _own(MODEL_REGISTRY):
        yield from _with_inner(f'`train`, of `{name}`', declared_of(model)[1] or {}, 'train.')
    yield '`logger`', {'keep_last': section_of(RunOptions).options['keep_last']}
    yield '`val`', section_of(ValidationOptions).options
    for name, function in _own(METRIC_REGISTRY):
        yield f'`val.metrics.*`, `type: {name}`', section_of(function, skip=IMAGE_ARGUMENTS).options
    for name, dataset in _own(DATASET_REGISTRY):
        if declared := declared_by(dataset, 'Options'):
            yield from _with_inner(f'`datasets.*`, `type: {name}`', section_of(declared).options)
    for name, loss in _own(LOSS_REGISTRY):
        yield f'`*_opt`, `type: {name}`', section_of(loss).options


def _own(registry: Any) -> list[tuple[str, Any]]:
    return [(name, each) for name, each in registry if each.__module__.startswith('dlvr_plugin.')]


def _with_inner(title: str, options: Mapping[str, Option], prefix: str = '') -> Iterator[Table]:
    """Yield a table, and those of the sections in it that are built of nothing registered."""
    if options:
        yield title, options
    for name, option in options.items():
        if isinstance(option.section, Section):
            yield from _with_inner(f'`{prefix}{name}`', option.section.options, f'{prefix}{name}.')
        elif option.section is not None and ' or ' in option.section.name:  # several dataclasses
            for kind, each in option.section.sections.items():
                yield from _with_inner(f'`{name}`, `type: {kind}`', each.merged().options, f'{name}.')


_SHORT = (
    (r'a whole number', 'integer'),
    (r'a number', 'number'),
    (r' of at least (\S+) and of at most', r', \1 to'),
    (r' of at least', ' ≥'),
    (r' above', ' >'),
    (r'a list of (\d), each entry', r'list of \1:'),
    (r'a list(?: that is not empty)?, each entry', 'list:'),
)


def _format_table(options: Mapping[str, Option]) -> str:
    rows = ['| key | default | expected | meaning |', '|---|---|---|---|']
    for name, option in options.items():
        default = '' if option.default is NOT_DECLARED else f'`{as_yaml(option.default)}`'
        meaning = f'{option.doc[:1].upper()}{option.doc[1:]}'.replace('``', '`')
        words = words_for(option.type).replace(' or ~', ' or `~`')
        for long, short in _SHORT:
            words = re.sub(long, short, words)
        cells = (f'`{name}`', 'required' if option.is_required else default, words, meaning)
        rows.append('| ' + ' | '.join(cell.replace('|', '\\|') for cell in cells) + ' |')
    return '\n'.join(rows) + '\n'
