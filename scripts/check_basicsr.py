"""Report which of the functions that the plugin patches or relies on differ in a checkout of BasicSR.

The plugin leaves such a function as it is. docs/patches.md lists the fixes that a fork then misses. The checkout is
only read, not imported. The exit code is 1 if a function differs or is missing.
"""

import argparse
import ast
import sys
import tokenize
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))  # the plugin does not have to be installed
from dlvr_plugin.core.basicsr_api import hash_syntax
from dlvr_plugin.core.stock_functions import STOCK_FUNCTIONS


def read_function(file: Path, name: str) -> str | None:
    """Return the source of a function or of ``Class.method`` with its decorators, or None if the file has none."""
    if not file.is_file():
        return None
    with tokenize.open(file) as opened:
        lines = opened.readlines()
    nodes = ast.parse(''.join(lines)).body
    for part in name.split('.'):
        if not (found := [each for each in nodes if _binds(each, part)]):
            return None
        if not isinstance(found[-1], (ast.ClassDef, ast.FunctionDef)):
            break  # the statement that replaces the definition
        nodes = found[-1].body
    first = min(each.lineno for each in (found[-1], *getattr(found[-1], 'decorator_list', ())))
    return ''.join(lines[first - 1 : found[-1].end_lineno])


def _binds(node: ast.AST, name: str) -> bool:
    if isinstance(node, (ast.ClassDef, ast.FunctionDef)):
        return node.name == name
    if isinstance(node, ast.alias):
        return (node.asname or node.name) == name
    if isinstance(node, ast.Name):
        return node.id == name and isinstance(node.ctx, ast.Store)
    return any(_binds(each, name) for each in ast.iter_child_nodes(node))


def compare(package: Path, name: str) -> str | None:
    """Return a line about a function that differs from BasicSR's, or None."""
    module, *hashes = STOCK_FUNCTIONS[name]
    place = f'{module.replace(".", "/")}.py'
    try:
        source = read_function(package / place, name)
    except (SyntaxError, UnicodeError) as error:
        return f'unreadable  {place}: {name} ({error})'
    if source is None:
        return f'missing     {place}: {name}'
    return None if hash_syntax(source) in hashes else f'changed     {place}: {name} (hash {hash_syntax(source)})'


def main() -> int:
    """Print the functions that differ."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('checkout', type=Path, help='the folder basicsr, or the folder that contains it')
    root = parser.parse_args().checkout
    if not ((package := root / 'basicsr' if (root / 'basicsr').is_dir() else root) / 'models/base_model.py').is_file():
        parser.error(f'{package} has no models/base_model.py. Pass a checkout of BasicSR or of a fork.')
    lines = [line for name in STOCK_FUNCTIONS if (line := compare(package, name))]
    print(*lines, f'{len(lines)} of {len(STOCK_FUNCTIONS)} functions differ from BasicSR 1.4.2 and master.', sep='\n')
    return int(bool(lines))


if __name__ == '__main__':
    sys.exit(main())
