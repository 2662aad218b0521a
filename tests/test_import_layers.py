"""Packages import only from lower layers, from the entry points at the top down to ``core``."""

import ast
import re
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[1] / 'dlvr_plugin'
# Ordered from the lowest layer up. A package may import from itself and from earlier rows.
LAYERS = [
    {'core'},
    {'ops', 'weights', 'video'},
    {'method'},
    {'archs', 'losses', 'metrics', 'options', 'clips'},
    {'models', 'inference', 'data'},
    {'evaluation', 'restoration'},
    {'training', 'report'},
    {'sweep', 'survey'},
    {'basicsr_integration'},
    {'_compat'},
    {'cli', 'train', 'test'},
    {'__init__'},
]
METHOD_LAYERS = [
    {'_tensors'},
    {'paper'},
    {'recipes'},
    {'plain_loss', '_runtime'},
    {'learned_perceptual_loss'},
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


def test_packages_import_only_from_lower_layers():
    assert wrong_imports(PACKAGE) == []


def test_folders_of_the_method_import_only_from_lower_layers():
    assert wrong_imports(PACKAGE / 'method', METHOD_LAYERS, 'dlvr_plugin.method.') == []
    assert wrong_imports(PACKAGE / 'method', METHOD_LAYERS[::-1], 'dlvr_plugin.method.')


@pytest.mark.parametrize('package', ['method', 'losses', 'clips', 'video', 'restoration'])
def test_package_has_no_import_of_basicsr(package):
    for path in (PACKAGE / package).rglob('*.py'):
        assert not re.search(r'^\s*(from|import) basicsr\b', path.read_text(encoding='utf-8'), re.MULTILINE), path


@pytest.mark.parametrize(
    ('file', 'code'),
    [
        ('clips/clip_store.py', 'from dlvr_plugin.evaluation.protocol import Protocol\n'),
        ('core/names.py', 'def f():\n    import dlvr_plugin.cli.main\n'),
        ('losses/huber_loss.py', 'if True:\n    from dlvr_plugin.data import ClipDataset\n'),
        ('training/loop.py', 'from dlvr_plugin.basicsr_integration import apply_patches\n'),
        ('restoration/batch.py', 'from dlvr_plugin._compat import checks\n'),
        ('core/errors.py', 'from dlvr_plugin import train\n'),
    ],
)
def test_layer_violations_are_detected(tmp_path, file, code):
    path = tmp_path / 'dlvr_plugin' / file
    path.parent.mkdir(parents=True)
    path.write_text(code)
    line = 2 if code.startswith(('def', 'if')) else 1
    assert [each.split(' ')[0] for each in wrong_imports(tmp_path / 'dlvr_plugin')] == [f'dlvr_plugin/{file}:{line}']
