"""Packages import only from lower layers, from the entry points at the top down to ``core``."""

import re
from pathlib import Path

import pytest

from tests.import_layers import wrong_imports

PACKAGE = Path(__file__).resolve().parents[1] / 'dlvr_plugin'
METHOD_LAYERS = [{'frames', 'reference'}, {'paper'}, {'trainer_support'}, {'recipes'}, {'__init__'}]


def test_packages_import_only_from_lower_layers():
    assert wrong_imports(PACKAGE) == []


def test_tools_import_only_from_lower_tools():
    layers = [{'conversion', 'engine', 'scoring', 'video_writing'}, {'restoration', 'scaffold'}, {'report'}]
    layers += [{'sweep', 'survey'}, {'__init__'}]
    assert wrong_imports(PACKAGE / 'tools', layers, 'dlvr_plugin.tools.') == []


def test_parts_of_a_run_import_only_from_lower_parts():
    layers = [{'inference'}, {'evaluation'}, {'checks'}, {'training'}, {'pipelines'}, {'__init__'}]
    assert wrong_imports(PACKAGE / 'runs', layers, 'dlvr_plugin.runs.') == []


def test_readers_do_not_import_the_datasets():
    for folder, allowed in (('video', {'video'}), ('clips', {'clips', 'video'})):
        for path in (PACKAGE / 'data' / folder).glob('*.py'):
            assert set(re.findall(r'dlvr_plugin\.data\.(\w+)', path.read_text(encoding='utf-8'))) <= allowed, path


def test_folders_of_the_method_import_only_from_lower_layers():
    assert wrong_imports(PACKAGE / 'method', METHOD_LAYERS, 'dlvr_plugin.method.') == []
    assert wrong_imports(PACKAGE / 'method', METHOD_LAYERS[::-1], 'dlvr_plugin.method.')


def test_modules_outside_the_learned_loss_import_it_only_to_export_it():
    pattern = re.compile(r'^from dlvr_plugin\.method\.recipes\b', re.MULTILINE)
    files = [path for folder in ('archs', 'losses', 'models') for path in (PACKAGE / folder).glob('*.py')]
    found = {path.relative_to(PACKAGE).as_posix() for path in files if pattern.search(path.read_text('utf-8'))}
    assert found == {'archs/loss_net_t_arch.py', 'losses/__init__.py'}


@pytest.mark.parametrize('package', ['method', 'losses', 'data/clips', 'data/video', 'tools/restoration'])
def test_package_has_no_import_of_basicsr(package):
    for path in (PACKAGE / package).rglob('*.py'):
        assert not re.search(r'^\s*(from|import) basicsr\b', path.read_text(encoding='utf-8'), re.MULTILINE), path


@pytest.mark.parametrize(
    ('file', 'code'),
    [
        ('data/clips/clip_store.py', 'from dlvr_plugin.runs.evaluation.protocol import Protocol\n'),
        ('core/names.py', 'def f():\n    import dlvr_plugin.cli.main\n'),
        ('losses/huber_loss.py', 'if True:\n    from dlvr_plugin.data import ClipDataset\n'),
        ('runs/pipelines/training_loop.py', 'from dlvr_plugin.basicsr_integration import apply_patches\n'),
        ('basicsr_integration/patch.py', 'from dlvr_plugin.tools import report\n'),
        ('tools/restoration/batch.py', 'from dlvr_plugin import train\n'),
        ('core/errors.py', 'from dlvr_plugin import train\n'),
    ],
)
def test_layer_violations_are_detected(tmp_path, file, code):
    path = tmp_path / 'dlvr_plugin' / file
    path.parent.mkdir(parents=True)
    path.write_text(code)
    line = 2 if code.startswith(('def', 'if')) else 1
    assert [each.split(' ')[0] for each in wrong_imports(tmp_path / 'dlvr_plugin')] == [f'dlvr_plugin/{file}:{line}']


def test_no_test_module_is_imported_by_another():
    pattern = re.compile(r'^\s*(from|import) tests[\w.]*(\.| import )test_', re.MULTILINE)
    files = Path(__file__).parent.rglob('*.py')
    assert [file.name for file in files if pattern.search(file.read_text(encoding='utf-8'))] == []
