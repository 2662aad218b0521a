"""``dlvr register`` and the import hook that it installs."""

import site
import sysconfig

import pytest

from dlvr_plugin.basicsr_integration.hook_files import hook_state, install_hook
from dlvr_plugin.cli.main import main
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, read_options, split_command

PRINT_STATE = "; import sys; print('plugin loaded:', 'dlvr_plugin' in sys.modules)"


@pytest.fixture
def site_packages(tmp_path, monkeypatch):
    monkeypatch.setattr(sysconfig, 'get_path', lambda name: str(tmp_path))
    monkeypatch.setattr(site, 'ENABLE_USER_SITE', False)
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


def test_register_command_uses_the_user_site_of_a_user_installation(site_packages, tmp_path_factory, monkeypatch):
    user = tmp_path_factory.mktemp('user')
    (user / 'dlvr_plugin-0.5.0.dist-info').mkdir()
    monkeypatch.setattr(site, 'ENABLE_USER_SITE', True)
    monkeypatch.setattr(site, 'getusersitepackages', lambda: str(user))
    assert main(['register']) == 0
    assert (hook_state(user), hook_state(site_packages)) == ('registered', 'not registered')
    install_hook(site_packages)
    assert main(['register', '--remove']) == 0
    assert hook_state(user) == hook_state(site_packages) == 'not registered'


@pytest.mark.extended
@pytest.mark.parametrize('first', ['basicsr', 'dlvr_plugin'])
def test_checkout_in_working_directory_does_not_hide_editable_installation(python, plain_basicsr, tmp_path, first):
    (tmp_path / 'dlvr_plugin').mkdir()
    code = f"""
import site, sys
from importlib.machinery import PathFinder

class Editable:
    def find_spec(name, path, target=None):
        return PathFinder.find_spec(name, [{str(REPOSITORY)!r}]) if name == 'dlvr_plugin' else None

sys.path.remove({str(REPOSITORY)!r})
sys.meta_path[:] = [each for each in sys.meta_path if 'Editable' not in repr(each)] + [Editable]
import {first}
print(sys.modules['dlvr_plugin'].__file__)
"""
    assert python('-c', code, path=[plain_basicsr]).strip() == str(REPOSITORY / 'dlvr_plugin/__init__.py')


@pytest.mark.parametrize(
    ('words', 'variables', 'policy'),
    [
        (['-m', 'basicsr.train'], {}, 'PASSIVE'),
        (['-umbasicsr.test'], {}, 'PASSIVE'),
        (['plain/basicsr/train.py'], {}, 'PASSIVE'),
        (['plain/basicsr/test.py'], {'OMP_WAIT_POLICY': 'ACTIVE'}, 'ACTIVE'),
        (['plain/basicsr/train.py'], {'DLVR_REGISTER': '0'}, 'None'),
        (['plain/basicsr/other.py'], {}, 'None'),
    ],
)
def test_idle_threads_sleep_under_basicsr_scripts(python, plain_basicsr, monkeypatch, words, variables, policy):
    """OpenMP reads the variable when PyTorch is imported. A stand-in for PyTorch prints it and exits."""
    monkeypatch.delenv('OMP_WAIT_POLICY', raising=False)
    (plain_basicsr / 'torch.py').write_text("import os; print(os.getenv('OMP_WAIT_POLICY'), flush=True); os._exit(0)")
    for name in ('__init__', 'train', 'test', 'other'):
        (plain_basicsr / f'basicsr/{name}.py').write_text('import torch, basicsr')
    assert python(*words, '-opt', 'x.yml', path=[plain_basicsr], warm=False, **variables).strip() == policy


@pytest.mark.slow
def test_basicsr_module_starts_without_a_runtime_warning(python):
    assert 'RuntimeWarning' not in python('-m', 'basicsr.train', '--help')


@pytest.mark.slow
def test_printed_commands_fine_tune_a_bundled_model_with_basicsrs_scripts(python, tmp_path):
    for name in 'ab':
        make_clip(tmp_path / 'GT' / name, 6, (64, 72))
    flags = ['--gt', 'GT', '--finetune', 'edvr-s-pixel', '--method', 'learned-loss']
    python('-m', 'dlvr_plugin.cli', 'options', 'new', 'mine', *flags)
    assert read_options(tmp_path / 'mine/1_learned_loss.yml')['path']['pretrain_network_g'] == 'edvr-s-pixel'
    assert '# python -m basicsr.test -opt' in (tmp_path / 'mine/2_test.yml').read_text()
    _, train, after, before, *rest = map(split_command, (tmp_path / 'mine/commands.txt').read_text().splitlines())
    assert (train[2], after[2], before[2]) == ('basicsr.train', 'basicsr.test', 'basicsr.test')
    offline = 'val:metrics:lpips:random_weights=true'
    python(*train[1:], '--force_yml', 'train:total_iter=1', 'datasets:train:batch_size_per_gpu=1', offline)
    python(*after[1:], '--force_yml', offline)
    python(*before[1:], offline)
    outputs = [word.partition('=')[2] for word in rest[0] if '=' in word] + rest[2][-1:]
    assert [(tmp_path / each).exists() for each in outputs] == [True] * 3
