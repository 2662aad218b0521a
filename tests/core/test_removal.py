"""Tests that only files written by this program are deleted or replaced."""

import ast
import io
import zipfile

import cv2
import numpy as np
import pytest
import torch
from matplotlib.figure import Figure
from PIL import Image

from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
from dlvr_plugin.core.filesystem.outputs import has_stamp, stamp, write_outputs
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.weights.checkpoint import checkpoint_bytes
from dlvr_plugin.weights.training_state import remove_old_states
from tests.helpers import REPOSITORY

IMAGE = np.random.default_rng(0).integers(0, 256, (8, 9, 3), np.uint8)


def pdf_bytes():
    content = io.BytesIO()
    Figure().savefig(content, format='pdf')
    return content.getvalue()


def test_all_file_deletion_goes_through_removal_module():
    found = set()
    for path in (REPOSITORY / 'dlvr_plugin').rglob('*.py'):
        for node in ast.walk(ast.parse(path.read_text('utf-8'))):
            if isinstance(node, ast.Attribute) and (
                node.attr in ('unlink', 'rmtree') or ast.unparse(node) in ('os.remove', 'os.removedirs')
            ):
                found.add(path.name)
    assert found == {'removal.py'}


@pytest.mark.posix('symlinks')
def test_temporary_files_are_deleted_without_following_symlinks(tmp_path):
    (tmp_path / 'mine').mkdir()
    (tmp_path / 'mine/notes.txt').write_text('mine')
    (tmp_path / '.work.partial/deep').mkdir(parents=True)
    (tmp_path / '.work.partial/deep/file').touch()
    for link in ('.work.partial/link', '.link.partial'):
        (tmp_path / link).symlink_to(tmp_path / 'mine')
    remove_own(tmp_path / '.link.partial/notes.txt')
    remove_own(tmp_path)
    assert sorted(path.name for path in tmp_path.rglob('*')) == ['mine', 'notes.txt']


@pytest.mark.parametrize(
    ('suffix', 'make'),
    [
        ('.png', lambda: cv2.imencode('.png', IMAGE)[1].tobytes()),
        ('.pdf', pdf_bytes),
        ('.pth', lambda: checkpoint_bytes({'weight': torch.ones(3)})),
    ],
)
def test_editing_a_file_invalidates_its_embedded_checksum(tmp_path, suffix, make):
    path, content = tmp_path / f'file{suffix}', make()
    path.write_bytes(content)
    assert not has_stamp(path)
    edited = bytearray(stamp(content, suffix))
    path.write_bytes(edited)
    assert has_stamp(path)
    edited[len(edited) // 2] ^= 1
    path.write_bytes(edited)
    assert not has_stamp(path)


def test_files_with_embedded_checksum_remain_readable():
    with Image.open(io.BytesIO(stamp(cv2.imencode('.png', IMAGE)[1].tobytes(), '.png'))) as image:
        assert np.array_equal(np.asarray(image)[..., ::-1], IMAGE)
    weights = stamp(checkpoint_bytes({'weight': torch.ones(3)}), '.pth')
    assert zipfile.ZipFile(io.BytesIO(weights)).testzip() is None
    assert torch.equal(torch.load(io.BytesIO(weights))['weight'], torch.ones(3))
    pdf = stamp(pdf_bytes(), '.pdf')
    assert pdf[int(pdf.split()[-2]) :].startswith(b'xref')


def test_write_outputs_overwrites_only_unmodified_outputs(tmp_path):
    table, other = tmp_path / 'table.tex', tmp_path / 'table.md'
    for content in (b'first', b'second'):
        write_outputs({other: content, table: content})
    table.write_bytes(b'edited')
    with pytest.raises(FileExistsError, match='table.tex'):
        write_outputs({other: b'third', table: b'third'})
    assert (other.read_bytes(), table.read_bytes()) == (b'second', b'edited')
    write_outputs({table: b'third'}, keep_aside=True)
    assert ((tmp_path / 'table_kept.tex').read_bytes(), table.read_bytes()) == (b'edited', b'third')


def test_folder_lock_preserves_third_party_lock_file(tmp_path):
    lock_inside(tmp_path).write_text('pid=12')
    with FolderLock(lock_inside(tmp_path), tmp_path):
        pass
    assert lock_inside(tmp_path).read_text() == 'pid=12'


def test_keep_last_preserves_renamed_copies_of_checkpoints(tmp_path):
    for name in ('1.state', '2.state', 'net_g_1.pth', 'net_g_2.pth', 'net_g_good_1.pth'):
        (tmp_path / name).touch()
    remove_old_states({'path': {'training_states': tmp_path, 'models': tmp_path}}, 1)
    assert sorted(path.name for path in tmp_path.iterdir()) == ['2.state', 'net_g_2.pth', 'net_g_good_1.pth']
