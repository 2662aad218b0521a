"""Tests for loading user modules by name, by path and through entry points, and for their import errors."""

import os
import subprocess
import sys

import pytest
from basicsr.utils.registry import ARCH_REGISTRY

from dlvr_plugin.core.user_modules import ENTRY_POINT_GROUP, UserModuleError, load_user_classes
from tests.own_classes import own_classes  # noqa: F401

pytestmark = pytest.mark.usefixtures('own_classes')


def test_loading_a_module_twice_has_no_effect(own_classes, monkeypatch):  # noqa: F811
    load_user_classes([str(own_classes)])
    first = ARCH_REGISTRY.get('MyNet')
    monkeypatch.chdir(own_classes.parent)
    load_user_classes([str(own_classes), 'my_classes.py', './my_classes.py', 'my_classes'])
    assert ARCH_REGISTRY.get('MyNet') is first


def test_import_by_name_requires_module_on_search_path(own_classes, monkeypatch):  # noqa: F811
    with pytest.raises(UserModuleError, match='module my_classes: .*folder/my_classes.py'):
        load_user_classes(['my_classes'])
    monkeypatch.syspath_prepend(str(own_classes.parent))
    load_user_classes(['my_classes'])
    assert 'MyNet' in ARCH_REGISTRY


def test_package_can_be_imported_by_path_or_name(own_classes):  # noqa: F811
    package = own_classes.parent / 'my_package'
    package.mkdir()
    (package / '__init__.py').write_text('from my_package import inner\n')
    own_classes.rename(package / 'inner.py')
    load_user_classes([str(package) + os.sep])
    load_user_classes([str(package / 'inner.py'), 'my_package.inner'])
    assert ARCH_REGISTRY.get('MyNet').__module__ == 'my_package.inner'


@pytest.mark.parametrize(
    ('name', 'message'),
    [
        ('nowhere/x.py', r'nowhere[/\\]x.py does not exist.*current folder'),
        ('my_clases', 'module my_clases: .*Did you mean my_classes'),
        ('./json.py', 'json.py: .*json conflicts'),
        ('./my-net.py', 'my-net is not a valid module name'),
    ],
)
def test_missing_or_invalid_module_raises_concise_error(own_classes, monkeypatch, name, message):  # noqa: F811
    monkeypatch.chdir(own_classes.parent)
    for file in ('json.py', 'my-net.py'):
        (own_classes.parent / file).write_text('')
    with pytest.raises(UserModuleError, match=message) as caught:
        load_user_classes([name])
    assert str(caught.value).count('\n') < 20


@pytest.mark.parametrize(
    ('text', 'expected'),
    [
        ('def f():\n    return 1 / 0\n\n\nx = f()\n', ['line 5, in <module>', 'line 2, in f', 'ZeroDivisionError']),
        ('import torch\nimport not_installed\n', ['line 2, in <module>', "No module named 'not_installed'"]),
        ('x = (\n', ['line 1', 'SyntaxError']),
    ],
)  # fmt: skip
@pytest.mark.parametrize('by_name', [False, True])
def test_import_error_includes_module_traceback(own_classes, monkeypatch, text, expected, by_name):  # noqa: F811
    own_classes.write_text(text)
    monkeypatch.chdir(own_classes.parent)
    with pytest.raises(UserModuleError) as caught:
        load_user_classes(['my_classes' if by_name else str(own_classes)])
    message = str(caught.value)
    assert 'cannot be imported' in message
    assert all(part in message for part in [*expected, str(own_classes)])
    assert 'importlib' not in message
    assert 'user_modules' not in message


def test_duplicate_registration_reports_the_name_and_the_file(own_classes):  # noqa: F811
    load_user_classes([str(own_classes)])
    other = own_classes.with_name('other.py')
    other.write_text(own_classes.read_text())
    with pytest.raises(UserModuleError, match=r'(?s)other.py", line \d+.*MyNet.*already registered.*Rename'):
        load_user_classes([str(other)])


def test_entry_point_modules_are_loaded_automatically(own_classes, monkeypatch):  # noqa: F811
    folder = own_classes.parent
    (folder / 'mine-1.0.dist-info').mkdir()
    (folder / 'mine-1.0.dist-info' / 'METADATA').write_text('Metadata-Version: 2.1\nName: mine\nVersion: 1.0\n')
    (folder / 'mine-1.0.dist-info' / 'entry_points.txt').write_text(f'[{ENTRY_POINT_GROUP}]\nmine = my_classes\n')
    monkeypatch.syspath_prepend(str(folder))
    load_user_classes()
    assert 'MyNet' in ARCH_REGISTRY
    (folder / 'broken.py').write_text('1 / 0\n')
    (folder / 'mine-1.0.dist-info' / 'entry_points.txt').write_text(f'[{ENTRY_POINT_GROUP}]\nmine = broken\n')
    with pytest.raises(UserModuleError, match='(?s)broken .*dlvr_plugin.classes.* mine.*ZeroDivision'):
        load_user_classes()


SPAWN = """
import sys

from torch.utils.data import DataLoader

import dlvr_plugin
from basicsr.data import build_dataset
from dlvr_plugin.core.user_modules import load_user_classes

if __name__ == '__main__':
    load_user_classes([sys.argv[1]])
    dataset = build_dataset({'name': 'mine', 'type': 'MyData', 'length': 4})
    loader = DataLoader(dataset, batch_size=2, num_workers=1, multiprocessing_context='spawn')
    print([tuple(batch['lq'].shape) for batch in loader])
"""


@pytest.mark.slow
def test_spawned_workers_find_custom_classes(own_classes, tmp_path):  # noqa: F811
    script = tmp_path / 'spawn.py'
    script.write_text(SPAWN)
    command = [sys.executable, str(script), str(own_classes)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=200, cwd=tmp_path)
    assert done.stdout == '[(2, 3, 3, 8, 8), (2, 3, 3, 8, 8)]\n', done.stderr[-2000:]
