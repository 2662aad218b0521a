import os

import cv2
import numpy as np
import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.integrity import check_store
from tests.conftest import make_clip
from tests.helpers import make_lmdb, write_video


@pytest.fixture
def frames(tmp_path):
    make_clip(tmp_path / 'frames' / 'a', 5, (32, 48))
    return [cv2.imread(str(path)) for path in sorted((tmp_path / 'frames' / 'a').iterdir())]


@pytest.mark.parametrize(('root', 'rate'), [('frames', None), ('a.lmdb', None), ('a.avi', 30)])
def test_reader_supports_folders_lmdb_and_videos(frames, tmp_path, root, rate):
    make_lmdb(tmp_path / 'frames', tmp_path / 'a.lmdb')
    write_video(tmp_path / 'a.avi', frames, rate=30)
    clips = ClipReader(tmp_path / root)
    assert clips.kind == ('videos' if rate else 'frames')
    assert (clips.names, clips.num_frames('a'), clips.frame_rate('a')) == (['a'], 5, rate)
    assert clips.frame_names('a') == (None if rate else [f'{index:08d}' for index in range(5)])
    for read, frame in zip(clips.read_frames('a', 1, 4), frames[1:4], strict=True):
        assert np.abs(read.astype(int) - frame).mean() <= (10 if rate else 0)  # JPEG


@pytest.mark.parametrize(
    ('change', 'problem'),
    [
        (lambda image: image.astype(np.uint16) * 257, '16 bits'),
        (lambda image: cv2.cvtColor(image, cv2.COLOR_BGR2BGRA) - 1, 'alpha channel'),
    ],
)
def test_16_bit_and_transparent_frames_are_rejected(frames, tmp_path, change, problem):
    cv2.imwrite(str(tmp_path / 'frames/a/00000002.png'), change(frames[2]))
    clips = ClipReader(tmp_path / 'frames')
    for read in (lambda: list(clips.read_frames('a')), lambda: clips.check_frames(['a'])):
        with pytest.raises(DataError, match=rf'frames[/\\]a[/\\]00000002.png .*{problem}.*frames_rgb --lossy$'):
            read()
    prepare_store(tmp_path / 'frames', tmp_path / 'frames_rgb', lossy=True)
    assert len(list(ClipReader(tmp_path / 'frames_rgb').read_frames('a'))) == 5


def test_grayscale_frame_is_read_with_three_channels(frames, tmp_path):
    cv2.imwrite(str(tmp_path / 'frames/a/00000002.png'), frames[2][..., 0])
    clips = ClipReader(tmp_path / 'frames')
    clips.check_frames(['a'])
    assert [frame.shape for frame in clips.read_frames('a')] == [(32, 48, 3)] * 5


def test_empty_missing_or_ambiguous_root_is_rejected(frames, tmp_path):
    (tmp_path / 'empty').mkdir()
    with pytest.raises(DataError, match=r'empty .*\.png.*\.mp4'):
        ClipReader(tmp_path / 'empty')
    with pytest.raises(DataError, match='nowhere does not exist'):
        ClipReader(tmp_path / 'nowhere')
    write_video(tmp_path / 'frames' / 'b.avi', frames)
    with pytest.raises(DataError, match=r'video files and frame folders \(a\)'):
        ClipReader(tmp_path / 'frames')
    (tmp_path / 'videos').mkdir()
    (tmp_path / 'videos' / 'b.avi').touch()
    (tmp_path / 'videos' / 'subtitles').mkdir()
    assert ClipReader(tmp_path / 'videos').names == ['b']
    (tmp_path / 'videos' / 'b.mkv').touch()
    with pytest.raises(DataError, match='b.avi and b.mkv'):
        ClipReader(tmp_path / 'videos')


@pytest.mark.parametrize('codec', ['png', 'raw'])
def test_lmdb_clip_hashes_depend_only_on_content(frames, tmp_path, codec):
    make_clip(tmp_path / 'others' / 'a', 5, (32, 48), seed=1)
    make_lmdb(tmp_path / 'frames', tmp_path / 'one.lmdb', codec)
    make_lmdb(tmp_path / 'frames', tmp_path / 'same.lmdb', codec)
    make_lmdb(tmp_path / 'others', tmp_path / 'other.lmdb', codec)
    one, same, other = (ClipReader(tmp_path / f'{name}.lmdb').hash_files('a') for name in ('one', 'same', 'other'))
    assert list(one) == [f'{index:08d}' for index in range(5)]
    assert one == same
    assert all(one[name] != other[name] for name in one)


@pytest.mark.parametrize('name', ['a/0.png', 'x.mp4'])
@pytest.mark.posix('FIFOs')
def test_named_pipe_is_rejected_as_frame_or_video(tmp_path, name):
    path = tmp_path / 'in' / name
    path.parent.mkdir(parents=True)
    os.mkfifo(path)
    reader = ClipReader(tmp_path / 'in')
    (clip,) = reader.names
    for read in (
        lambda: next(reader.read_frames(clip)),
        lambda: reader.hash_files(clip),
        lambda: prepare_store(tmp_path / 'in', tmp_path / 'x.lmdb'),
    ):
        with pytest.raises(DataError, match=f'{path.name} is a FIFO, not a file'):
            read()


@pytest.mark.posix('FIFOs')
def test_named_pipe_is_rejected_as_lmdb_file(tmp_path):
    (tmp_path / 'meta_info.txt').write_text('a/0.png (8,8,3) 1\n')
    os.mkfifo(tmp_path / 'data.mdb')
    with pytest.raises(DataError, match='data.mdb is a FIFO, not a file'):
        ClipReader(tmp_path)
    assert [problem.what for problem in check_store(tmp_path).findings] == [
        f'{tmp_path}/data.mdb is a FIFO, not a file.'
    ]


@pytest.mark.parametrize('name', [b'b\xff/0.png', b'b/\xff.png', b'\xff.mp4'])
@pytest.mark.posix('non-UTF-8 file names')
def test_non_utf8_file_names_are_rejected(tmp_path, name):
    path = os.fsencode(tmp_path / 'x') + b'/' + name
    os.makedirs(os.path.dirname(path))
    with open(path, 'wb'):
        pass
    for open_clips in (ClipReader, lambda root: prepare_store(root, tmp_path / 'out')):
        with pytest.raises(DataError, match=r'\\udcff.*UTF-8') as caught:
            open_clips(tmp_path / 'x')
        str(caught.value).encode()
