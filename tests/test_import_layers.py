"""Packages import only from lower layers, from the entry points at the top down to ``core``."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[1] / 'dlvr_plugin'
# Ordered from the lowest layer up. A package may import from itself and from earlier rows.
LAYERS = [
    {'core'},
    {'ops', 'weights', 'video', '_compat'},
    {'method'},
    {'archs', 'losses', 'metrics', 'options', 'clips'},
    {'models', 'inference', 'data', 'host'},
    {'evaluation', 'restoration'},
    {'training', 'report'},
    {'sweep', 'survey', 'basicsr_scripts'},
    {'registration'},
    {'cli', 'train', 'test'},
    {'__init__'},
]
ROWS = {package: row for row, packages in enumerate(LAYERS) for package in packages}


def _package_of(parts):
    """Return the package that a module belongs to. Some modules in ``_compat`` count as part of another package."""
    owners = {('_compat', 'old_jobs'): 'restoration', ('_compat', 'optical_flow'): 'metrics'}
    return owners.get(tuple(parts[:2]), parts[0])


def wrong_imports(package: Path) -> list[str]:
    """Return 'FILE:LINE imports MODULE' for each import from the same or a higher layer, or of a single patch."""
    found = []
    for path in sorted(package.rglob('*.py')):
        own = _package_of(path.relative_to(package).with_suffix('').parts)
        for node in ast.walk(ast.parse(path.read_text(encoding='utf-8'))):
            modules = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom):
                modules = [f'{node.module}.{alias.name}' for alias in node.names]
            for module in modules:
                parts = module.split('.')
                if parts[0] != 'dlvr_plugin' or _package_of(parts[1:]) == own:
                    continue
                target = _package_of(parts[1:]) if parts[1] in ROWS else '__init__'
                repair = target == 'host' and (
                    len(parts) > 2 or own not in ('basicsr_scripts', 'registration', 'train', 'test', 'cli', '__init__')
                )
                if ROWS[target] >= ROWS[own] or repair:
                    found.append(f'{path.relative_to(package.parent).as_posix()}:{node.lineno} imports {module}')
    return found


def test_packages_import_only_from_lower_layers():
    assert wrong_imports(PACKAGE) == []


def test_method_package_does_not_import_basicsr():
    """``dlvr_plugin/__init__.py`` registers the plugin, so this test imports ``method`` without running it."""
    code = f"""
import importlib, pkgutil, sys, types, torch
sys.modules['dlvr_plugin'] = package = types.ModuleType('dlvr_plugin')
package.__path__ = [{str(PACKAGE)!r}]
for module in pkgutil.iter_modules([{str(PACKAGE / 'method')!r}]):
    importlib.import_module(f'dlvr_plugin.method.{{module.name}}')
loss = sys.modules['dlvr_plugin.method.learned_perceptual_loss'].LearnedPerceptualLoss()
loss(torch.rand(1, 3, 64, 64, requires_grad=True), torch.rand(1, 3, 64, 64)).backward()
print(sorted(name for name in sys.modules if name.startswith('basicsr')))
"""
    assert subprocess.run([sys.executable, '-c', code], capture_output=True, text=True).stdout == '[]\n'


@pytest.mark.parametrize(
    ('file', 'code'),
    [
        ('clips/clip_store.py', 'from dlvr_plugin.evaluation.protocol import Protocol\n'),
        ('core/names.py', 'def f():\n    import dlvr_plugin.cli.main\n'),
        ('losses/huber_loss.py', 'if True:\n    from dlvr_plugin.data import ClipDataset\n'),
        ('training/loop.py', 'from dlvr_plugin import host\n'),
        ('cli/main.py', 'from dlvr_plugin.host.saving import save_network\n'),
        ('core/errors.py', 'from dlvr_plugin import train\n'),
    ],
)
def test_layer_violations_are_detected(tmp_path, file, code):
    path = tmp_path / 'dlvr_plugin' / file
    path.parent.mkdir(parents=True)
    path.write_text(code)
    line = 2 if code.startswith(('def', 'if')) else 1
    assert [each.split(' ')[0] for each in wrong_imports(tmp_path / 'dlvr_plugin')] == [f'dlvr_plugin/{file}:{line}']
