"""The order of the packages, and a check of imports against it."""

import ast
from pathlib import Path

# Ordered from the lowest layer up. A package may import from itself and from earlier rows.
LAYERS = [
    {'core'},
    {'stored'},
    {'ops', 'weights'},
    {'method'},
    {'archs', 'losses', 'metrics', 'options'},
    {'models', 'data'},
    {'runs'},
    {'basicsr_integration'},
    {'tools'},
    {'train', 'test'},
    {'cli'},
    {'__init__'},
]


def wrong_imports(package: Path, layers=LAYERS, prefix='dlvr_plugin.') -> list[str]:
    """Return 'FILE:LINE imports MODULE' for each import from the same or a higher layer."""
    found, rows = [], {name: row for row, names in enumerate(layers) for name in names}
    for path in sorted(package.rglob('*.py')):
        own = path.relative_to(package).with_suffix('').parts[0]
        for node in ast.walk(ast.parse(path.read_text(encoding='utf-8'))):
            modules = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom):
                modules = [f'{node.module}.{alias.name}' for alias in node.names]
            for module in modules:
                parts = module.removeprefix(prefix).split('.')
                if not module.startswith(prefix) or parts[0] == own:
                    continue
                target = parts[0] if parts[0] in rows else '__init__'
                if rows[target] >= rows[own]:
                    found.append(f'{path.relative_to(package.parent).as_posix()}:{node.lineno} imports {module}')
    return found
