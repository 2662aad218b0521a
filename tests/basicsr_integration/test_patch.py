"""Applying patches to BasicSR, and detecting the functions that need them."""

import importlib
import re

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.basicsr_integration.bug_fixes import bug_fixes
from dlvr_plugin.basicsr_integration.patch import Patch, hash_source, log_skipped
from dlvr_plugin.core.program import RUN_RESOURCES
from tests.helpers import REPOSITORY
from tests.warm_python import run_python

CODE = """
import dlvr_plugin
from basicsr.models.base_model import BaseModel
from dlvr_plugin.basicsr_integration.bug_fixes import apply_patches, bug_fixes
from dlvr_plugin.basicsr_integration.patch import hash_source

for repair in bug_fixes():
    function = getattr(repair.owner, repair.name)
    assert hash_source(function) == repair.source and not hasattr(function, '_patch_of_dlvr_plugin')
for name in ('get_optimizer', 'reduce_loss_dict', 'get_current_log'):
    assert getattr(BaseModel, name).__module__ == 'basicsr.models.base_model'
print(*(repair.place for repair in apply_patches()))
"""


def test_all_patches_apply_to_basicsr_1_4_2():
    done = run_python(['-c', CODE])
    assert done.returncode == 0, done.stderr
    made = done.stdout.split()
    assert made == [repair.place for repair in bug_fixes()]
    assert len(made) == 41
    assert len({(repair.place, repair.defect) for repair in bug_fixes()}) == len(made)


def test_patches_are_applied_only_once():
    assert apply_patches() == []


class Fork:
    def broken(self):
        return 'broken'

    def of_another_version(self):
        return 'other'


def repair_of(name, source):
    return Patch('is broken', Fork, name, source, build=lambda broken: lambda self: f'no longer {broken(self)}')


def test_function_is_patched_if_its_source_hash_matches():
    repair = repair_of('broken', hash_source(Fork.broken))
    assert repair.apply()
    assert Fork().broken() == 'no longer broken'
    assert not repair.apply()
    assert Fork().broken() == 'no longer broken'


def test_modified_function_is_skipped_and_logged_once_per_run(host_log, monkeypatch):
    monkeypatch.setattr('dlvr_plugin.basicsr_integration.patch._is_logged', {})
    for _ in range(2):
        assert not repair_of('of_another_version', hash_source(Fork.broken)).apply()
        with RUN_RESOURCES:
            log_skipped()
            log_skipped()
    assert Fork().of_another_version() == 'other'
    assert ['Fork.of_another_version' in line for line in host_log] == [True, True]


def test_docs_list_every_patch():
    page = (REPOSITORY / 'docs/patches.md').read_text(encoding='utf-8')
    rows = dict(re.findall(r'^\| `((?:patches|scripts)\.\w+)` \|(.*)$', page, re.MULTILINE))
    modules = (REPOSITORY / 'dlvr_plugin/basicsr_integration').glob('*/[a-z]*.py')
    assert rows.keys() == {f'{path.parent.name}.{path.stem}' for path in modules} - {'scripts.plugin_options'}
    for name, row in rows.items():
        module = importlib.import_module(f'dlvr_plugin.basicsr_integration.{name}')
        for patch in getattr(module, 'PATCHES', ()):
            assert patch in bug_fixes()
            assert f'`{patch.owner.__name__ if patch.name.startswith("__") else patch.name}`' in row, patch.place


def test_source_hash_is_empty_if_source_code_is_unavailable():
    assert hash_source(len) == ''


def test_class_that_a_fork_has_replaced_under_another_name_is_skipped(monkeypatch):
    monkeypatch.setattr('dlvr_plugin.basicsr_integration.patch._is_logged', {})
    assert not Patch.of_stock('is broken', Fork, 'of_another_version', build=lambda broken: broken).apply()
