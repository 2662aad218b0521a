"""Applying patches to BasicSR, and detecting the functions that need them."""

import subprocess
import sys

import pytest

from dlvr_plugin import host
from dlvr_plugin.host.repair import Repair, hash_source

CODE = """
import dlvr_plugin
from basicsr.models.base_model import BaseModel
from dlvr_plugin.host.repair import hash_source

for repair in dlvr_plugin.host.repairs():
    function = getattr(repair.owner, repair.name)
    assert hash_source(function) == repair.source and not hasattr(function, '_repair_of_dlvr_plugin')
for name in ('get_optimizer', 'reduce_loss_dict', 'get_current_log'):
    assert getattr(BaseModel, name).__module__ == 'basicsr.models.base_model'
print(*(repair.place for repair in dlvr_plugin.host.apply()))
"""


def test_all_patches_apply_to_basicsr_1_4_2():
    command = [sys.executable, '-W', 'error::RuntimeWarning', '-c', CODE]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    made = done.stdout.split()
    assert made == [repair.place for repair in host.repairs()]
    assert len(made) == 27
    assert len({(repair.place, repair.defect) for repair in host.repairs()}) == len(made)


def test_patches_are_applied_only_once():
    assert host.apply() == []


class Framework:
    def broken(self):
        return 'broken'

    def of_another_version(self):
        return 'other'


def repair_of(name, source):
    return Repair('is broken', Framework, name, source, build=lambda broken: lambda self: f'no longer {broken(self)}')


def test_function_is_patched_if_its_source_hash_matches():
    repair = repair_of('broken', hash_source(Framework.broken))
    assert repair.apply()
    assert Framework().broken() == 'no longer broken'
    assert not repair.apply()
    assert Framework().broken() == 'no longer broken'


def test_patch_warns_and_skips_modified_function():
    repair = repair_of('of_another_version', hash_source(Framework.broken))
    with pytest.warns(RuntimeWarning, match='Framework.of_another_version .*BasicSR 1.4.2.*is broken'):
        assert not repair.apply()
    assert Framework().of_another_version() == 'other'


def test_source_hash_is_empty_if_source_code_is_unavailable():
    assert hash_source(len) == ''
