"""``dlvr register`` and the import hook that it installs."""

import sysconfig

import pytest

from dlvr_plugin.cli.main import main
from tests.helpers import REPOSITORY

PRINT_STATE = "; import sys; print('plugin loaded:', 'dlvr_plugin' in sys.modules)"


@pytest.fixture
def site_packages(tmp_path, monkeypatch):
    monkeypatch.setattr(sysconfig, 'get_path', lambda name: str(tmp_path))
    return tmp_path


def test_register_command_can_install_check_and_remove_import_hook(site_packages, capsys):
    def state(*flags):
        assert main(['register', *flags]) == 0
        return capsys.readouterr().out.partition(' is ')[2].partition(' in ')[0]

    assert [state('--status'), state('--remove'), state(), state()] == [*['not registered'] * 2, *['registered'] * 2]
    with (site_packages / '_dlvr_plugin_hook.py').open('a') as file:
        file.write('# another version')
    assert [state('--status'), state(), state('--remove')] == ['outdated', 'registered', 'not registered']
    assert list(site_packages.iterdir()) == []


def test_register_command_does_not_overwrite_unrelated_file(site_packages, capsys):
    (site_packages / 'dlvr_plugin_hook.pth').write_text('mine')
    assert [main(['register']), main(['register', '--remove'])] == [1, 0]
    assert [path.read_text() for path in site_packages.iterdir()] == ['mine']


def test_find_spec_for_basicsr_does_not_load_the_plugin(python):
    code = "import importlib.util, sys; assert importlib.util.find_spec('basicsr'); assert 'torch' not in sys.modules"
    assert python('-c', code + PRINT_STATE, warm=False) == 'plugin loaded: False\n'


@pytest.fixture
def plain_basicsr(tmp_path):
    """A stand-in for BasicSR that imports quickly."""
    (tmp_path / 'plain/basicsr').mkdir(parents=True)
    (tmp_path / 'plain/basicsr/__init__.py').touch()
    return tmp_path / 'plain'


def test_import_hook_can_be_disabled(python, plain_basicsr):
    assert python('-c', 'import basicsr' + PRINT_STATE, path=[plain_basicsr], DLVR_REGISTER='0', warm=False).endswith(
        'False\n'
    )


def test_hook_is_silent_after_the_plugin_is_uninstalled(python, plain_basicsr, tmp_path):
    """Without the site module, Python finds neither the installed plugin nor the checkout."""
    code = f'import site, sys; sys.path.remove({str(REPOSITORY)!r}); '
    code += f'site.addsitedir({str(tmp_path / "site")!r}); assert "_dlvr_plugin_hook" in sys.modules; import basicsr'
    assert python('-S', '-c', code + PRINT_STATE, path=[plain_basicsr], warm=False) == 'plugin loaded: False\n'


def test_broken_plugin_does_not_break_basicsr(python, plain_basicsr):
    (plain_basicsr / 'dlvr_plugin.py').write_text('import a_missing_dependency')
    output = python('-c', 'import basicsr' + PRINT_STATE, path=[plain_basicsr], warm=False)
    assert all(part in output for part in ('a_missing_dependency', 'dlvr register --remove', 'plugin loaded: False'))
