"""Tests of double-rate deinterlacing and inverse telecine, against FFmpeg and against the progressive originals."""

import re
from fractions import Fraction
from itertools import groupby
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import av
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video import reader
from dlvr_plugin.data.video.source import TimedImage, VideoSource
from dlvr_plugin.tools.restoration.output import VideoOptions, VideoSegments
from tests.cli.restore_files import write_model
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.data.video.field_videos import (
    FILM,
    FLAGGED,
    LOSSLESS,
    MPEG2,
    NTSC,
    film,
    pull_down,
    soft_telecine,
    weave,
    write,
)

FILM_RATE = Fraction(24000, 1001)
GAP = (*LOSSLESS, '-vf', r'select=not(between(n\,22\,44))', '-fps_mode', 'passthrough')


@pytest.fixture
def warning(monkeypatch: pytest.MonkeyPatch) -> Mock:
    logger = Mock()
    monkeypatch.setattr('dlvr_plugin.data.video.source.get_logger', lambda: logger)
    return logger.warning


def originals_of(frames: list[TimedImage]) -> list[int]:
    """Return the index of the original that each frame shows, after checking that the frame is not combed."""
    errors = np.array([np.abs(FILM - each.image[..., 1].astype(float)).mean((1, 2)) for each in frames])
    assert errors.min(1).max() < 2.5
    return errors.argmin(1).tolist()


def assert_rate(source: VideoSource, frames: list[TimedImage], rate: Fraction) -> None:
    assert source.info is not None
    assert source.info.frame_rate == rate
    assert [(each.pts - source.info.start) * source.time_base * rate for each in frames] == list(range(len(frames)))
    assert {each.duration * source.time_base for each in frames} == {1 / rate}
    assert source.announced == pytest.approx(len(frames), rel=0.2)  # the duration of a short VOB is inexact


def assert_same(frames: list[TimedImage], expected: list[TimedImage]) -> None:
    assert [each[1:] for each in frames] == [each[1:] for each in expected]
    assert np.array_equal([each.image for each in frames], [each.image for each in expected])


@pytest.mark.parametrize(
    ('name', 'rate', 'order', 'options'),
    [('a.avi', '25', 'bff', LOSSLESS), ('a.mkv', NTSC, 'tff', LOSSLESS), ('a.vob', NTSC, 'tff', FLAGGED)],
)
def test_double_rate_matches_ffmpeg(tmp_path: Path, name: str, rate: str, order: str, options: Any) -> None:
    path = write(tmp_path / name, weave(FILM, order), rate, *options)
    source = VideoSource(path, field_mode='double')
    frames = list(source.read())
    assert originals_of(frames) == list(range(48))
    assert_rate(source, frames, 2 * Fraction(rate))
    reference = tmp_path / 'reference.nut'
    ffmpeg('-i', str(path), '-vf', f'bwdif=send_field:{order},setfield=prog', '-c:v', 'ffv1', str(reference))
    expected = [each.image for each in VideoSource(reference).read()]
    inner = np.s_[4:-4, :, 1]  # FFmpeg versions differ in the outermost rows
    assert np.array_equal([each.image[inner] for each in frames], [each[inner] for each in expected])


@pytest.mark.parametrize(('mode', 'rate'), [(None, 25), ('double', 50)])
def test_raw_dv_has_its_nominal_frame_rate(tmp_path: Path, mode: Any, rate: int) -> None:
    path = tmp_path / 'tape.dv'
    ffmpeg('-f', 'lavfi', '-i', 'testsrc2=size=720x576:rate=25:duration=0.2', '-pix_fmt', 'yuv420p', str(path))
    source = VideoSource(path, deinterlace=True, field_mode=mode)
    assert source.info is not None
    assert source.info.frame_rate == rate
    assert len(list(source.read())) == rate // 5


def test_field_order_overrides_wrong_flags(tmp_path: Path) -> None:
    path = write(tmp_path / 'a.ts', weave(FILM, 'bff'), '25', *FLAGGED)
    assert originals_of(list(VideoSource(path, field_mode='double', field_order='bff').read())) == list(range(48))


@pytest.mark.parametrize(
    ('name', 'order', 'options'), [('a.avi', 'bff', LOSSLESS), ('a.mkv', 'tff', LOSSLESS), ('a.vob', 'tff', FLAGGED)]
)
def test_inverse_telecine_recovers_the_film(tmp_path: Path, name: str, order: str, options: Any) -> None:
    source = VideoSource(write(tmp_path / name, pull_down(FILM, order), NTSC, *options), field_mode='telecine')
    frames = list(source.read())
    assert originals_of(frames) == list(range(48))
    assert_rate(source, frames, FILM_RATE)


@pytest.mark.parametrize('pixel_format', ['yuv422p', 'yuv422p10le', 'bgr0'])
def test_inverse_telecine_is_lossless(tmp_path: Path, pixel_format: str) -> None:
    options = ('-c:v', 'ffv1', '-pix_fmt', pixel_format)
    original = write(tmp_path / 'film.mkv', FILM[:16], '24000/1001', *options)
    telecined = tmp_path / 'video.mkv'
    ffmpeg('-i', str(original), '-vf', 'telecine', *options, str(telecined))
    frames = [each.image for each in VideoSource(telecined, field_mode='telecine').read()]
    assert np.array_equal(frames, [each.image for each in VideoSource(original).read()])


@pytest.mark.parametrize('suffix', ['.vob', '.mkv'])
def test_soft_and_hard_telecine_can_alternate(tmp_path: Path, suffix: str) -> None:
    parts = (
        soft_telecine(tmp_path / 'a.m2v', FILM[:26]),
        write(tmp_path / 'b.m2v', pull_down(FILM[26:]), NTSC, *FLAGGED),
    )
    joined, path = tmp_path / 'joined.m2v', tmp_path / f'mixed{suffix}'
    joined.write_bytes(b''.join(part.read_bytes() for part in parts))
    ffmpeg('-fflags', '+genpts', '-i', str(joined), '-c', 'copy', str(path))
    source = VideoSource(path, field_mode='telecine')
    frames = list(source.read())
    assert originals_of(frames) == list(range(48))
    assert_rate(source, frames, FILM_RATE)
    source = VideoSource(path, field_mode='double')
    assert_rate(source, list(source.read()), 2 * Fraction(NTSC))


@pytest.mark.parametrize('mode', ['double', 'telecine'])
@pytest.mark.parametrize('options', [LOSSLESS, GAP], ids=['edits', 'gap'])
def test_seeking_matches_an_uninterrupted_read(tmp_path: Path, mode: Any, options: Any) -> None:
    edited = np.delete(pull_down(film(64, (32, 32))), [12, 13, 51], axis=0)
    source = VideoSource(write(tmp_path / 'a.mkv', edited, NTSC, *options), field_mode=mode)
    frames = list(source.read())
    for index in range(1, len(frames), 7):
        assert_same(list(source.read(frames[index].pts)), frames[index:])


@pytest.mark.parametrize('mode', ['double', 'telecine'])
def test_seeking_does_not_decode_from_the_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mode: Any) -> None:
    source = VideoSource(write(tmp_path / 'a.mkv', pull_down(FILM), NTSC), field_mode=mode)
    monkeypatch.setattr(reader, 'decode_video', decode := Mock(wraps=reader.decode_video))
    next(source.read(int(1.8 / source.time_base)))
    assert [call.kwargs['start'] > 1000 for call in decode.call_args_list] == [True]


@pytest.mark.parametrize(('frames', 'rate'), [(FILM, NTSC), (weave(FILM), NTSC), (pull_down(FILM), '25')])
def test_inverse_telecine_rejects_other_video(tmp_path: Path, frames: np.ndarray, rate: str) -> None:
    with pytest.raises(DataError, match=r'video\.mkv.*--inverse-telecine'):
        VideoSource(write(tmp_path / 'video.mkv', frames, rate), field_mode='telecine')


@pytest.mark.parametrize('rate', ['24', '24000/1001'])
def test_inverse_telecine_keeps_every_frame_of_progressive_film(tmp_path: Path, rate: str) -> None:
    source = VideoSource(write(tmp_path / 'a.mkv', FILM, rate), field_mode='telecine')
    frames = list(source.read())
    assert originals_of(frames) == list(range(48))
    assert_rate(source, frames, Fraction(rate))


def test_dropping_real_frames_warns_once(tmp_path: Path, warning: Mock) -> None:
    list(VideoSource(write(tmp_path / 'film.mkv', pull_down(FILM), NTSC), field_mode='telecine').read())
    warning.assert_not_called()
    path = write(tmp_path / 'mixed.mkv', np.concatenate([pull_down(FILM), FILM]), NTSC)
    list(VideoSource(path, field_mode='telecine').read())
    warning.assert_called_once()
    assert '--double-rate' in warning.call_args.args[0]


@pytest.mark.parametrize(('frames', 'flag'), [(weave(FILM), '--double-rate'), (pull_down(FILM), '--inverse-telecine')])
def test_interlacing_warning_names_the_flag(tmp_path: Path, warning: Mock, frames: np.ndarray, flag: str) -> None:
    VideoSource(write(tmp_path / 'a.avi', frames, NTSC)).log_warnings()
    warning.assert_called_once()
    assert flag in warning.call_args.args[0]


def test_tiny_frames_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(DataError, match='64x2'):
        VideoSource(write(tmp_path / 'a.mkv', FILM[:, :2], '25'), field_mode='double')


@pytest.mark.parametrize(('mode', 'rate'), [('double', 2 * Fraction(NTSC)), ('telecine', FILM_RATE)])
def test_output_file_has_the_new_frame_rate(tmp_path: Path, mode: Any, rate: Fraction) -> None:
    source = VideoSource(write(tmp_path / 'a.mkv', pull_down(FILM[:16]), NTSC), field_mode=mode)
    part, target = tmp_path / 'part.nut', tmp_path / 'out.mp4'
    video = VideoSegments(source, size=(48, 64), target=target, options=VideoOptions())
    for frame in source.read():
        video.write(part, *frame)
    video.end()
    video.join([part], target)
    with av.open(str(target)) as container:
        stream = container.streams.video[0]
        assert (stream.average_rate, stream.frames / rate) == (rate, 16 / FILM_RATE)


def images_of(path: Path, **options: Any) -> np.ndarray:
    return np.stack([each.image for each in VideoSource(path, **options).read()])


@pytest.mark.parametrize(
    'options', [{}, {'deinterlace': True}, {'field_mode': 'double'}, {'field_order': 'progressive'}]
)
def test_progressive_film_with_an_interlace_flag_is_unchanged(tmp_path: Path, options: Any) -> None:
    frames, lossless = FILM[:10].copy(), ('-c:v', 'libx264', '-qp', '0', '-pix_fmt', 'yuv420p')
    frames[:, 11] = 0  # deinterlacing would destroy this line
    flagged = write(tmp_path / 'a.mkv', frames, '25', *lossless, '-flags', '+ilme+ildct', '-vf', 'setfield=tff')
    expected = images_of(write(tmp_path / 'b.mkv', frames, '25', *lossless))
    assert np.array_equal(images_of(flagged, **options), expected.repeat(2 if 'field_mode' in options else 1, axis=0))


def test_interlaced_ticker_or_part_in_progressive_film_is_not_overlooked(tmp_path: Path, warning: Mock) -> None:
    frames = FILM[:24].copy()
    frames[:, 32:44] = weave(FILM)[:, 32:44]
    with pytest.raises(DataError, match='is interlaced'):
        images_of(write(tmp_path / 'ticker.mpg', frames, '25', *FLAGGED))
    between_samples = np.concatenate([np.tile(FILM, (4, 1, 1))[:162], weave(FILM[:24]), FILM[:26]])
    images_of(write(tmp_path / 'part.mkv', between_samples, '25', *FLAGGED))
    assert '--deinterlace --field-order tff' in warning.call_args.args[0]


@pytest.mark.parametrize(('name', 'title'), [('a.mkv', 12), ('a.mkv', 32), ('a.ts', 12), ('a.m2v', 12)])
def test_short_video_is_examined_beyond_its_title(tmp_path: Path, name: str, title: int) -> None:
    path = write(tmp_path / name, np.concatenate([FILM[:title], weave(FILM[:16])]), '25', *FLAGGED)
    assert originals_of(list(VideoSource(path, deinterlace=True).read())[title + 1 :]) == list(range(2, 16, 2))


@pytest.mark.parametrize(
    ('name', 'order', 'options'),
    [
        ('a.ts', 'bff', FLAGGED),
        ('a.mpg', 'tff', (*FLAGGED[:-1], 'setfield=bff')),
        ('a.mkv', 'bff', (*LOSSLESS, '-vf', 'setfield=tff')),
    ],
)
def test_wrong_field_order_is_corrected(
    tmp_path: Path, host_log: list[str], name: str, order: str, options: Any
) -> None:
    source = VideoSource(write(tmp_path / name, weave(FILM, order), '25', *options), field_mode='double')
    assert originals_of(list(source.read())) == list(range(48))
    assert f'({order})' in host_log[-1]


@pytest.mark.parametrize(('hold', 'skipped'), [(2, 0), (2, 2), (2, 3), (3, 0), (3, 1), (3, 3), (4, 1)])
def test_inverse_telecine_keeps_holds_even(tmp_path: Path, host_log: list[str], hold: int, skipped: int) -> None:
    woven = pull_down(FILM[::2].repeat(hold, axis=0)[:48])[skipped:]
    source = VideoSource(write(tmp_path / 'a.mpg', woven, NTSC, *FLAGGED), field_mode='telecine')
    frames = list(source.read())
    assert set([len(list(run)) for _, run in groupby(originals_of(frames))][1:-1]) == {hold}
    assert_same(list(source.read(frames[30].pts)), frames[30:])
    assert not any('cadence' in line for line in host_log)


def test_inverse_telecine_rejects_dark_video_and_warns_without_a_cadence(tmp_path: Path, host_log: list[str]) -> None:
    dark = np.stack([np.roll(FILM[0], shift, axis=1) for shift in range(48)]) // 16 + 10
    with pytest.raises(DataError, match='no 3:2 cadence'):
        VideoSource(write(tmp_path / 'a.mkv', weave(dark), NTSC), field_mode='telecine')
    VideoSource(write(tmp_path / 'b.mkv', pull_down(dark), NTSC), field_mode='telecine')
    assert not any('cadence' in line for line in host_log)
    VideoSource(write(tmp_path / 'c.mkv', FILM[[0] * 20], NTSC), field_mode='telecine')
    assert 'no 3:2 cadence' in host_log[-1]


@pytest.mark.slow
@pytest.mark.parametrize('rate', ['25', NTSC, '60000/1001'])
@pytest.mark.parametrize('frames', [FILM[:16], FILM[[0] * 16], weave(FILM[:32])], ids=['film', 'still', 'video'])
def test_following_the_advice_of_errors_ends_in_success(
    tmp_path: Path, host_log: list[str], frames: Any, rate: str
) -> None:
    path = write(tmp_path / 'a.ts', frames, rate, *FLAGGED)
    words = ['restore', str(path), '--model', write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), '--end', '1']
    advice: dict[str, set[str]] = {}
    for flags in ('', '--deinterlace', '--double-rate', '--inverse-telecine', '--field-order progressive'):
        if main([*words, *flags.split(), '-o', str(tmp_path / f'out{flags}')]):
            message = next(line for line in reversed(host_log) if path.name in line)
            named = set(re.findall('--deinterlace|--double-rate|--inverse-telecine|--field-order progressive', message))
            advice[flags] = named - {flags} or {''}
            assert 'not telecined' not in message or rate != '60000/1001'
    for flags, steps in advice.items():  # one step always suffices, unless that step is rejected for its own reason
        assert steps - advice.keys() or any(advice[step] - advice.keys() for step in steps), flags
    assert '--field-order progressive' in advice.get('', {'--field-order progressive'})
    assert advice.keys() <= {'', '--inverse-telecine'}


def test_deinterlacing_does_not_hide_a_changing_frame_size(tmp_path):
    parts = [write(tmp_path / f'{size[0]}.m2v', film(4, size), NTSC, *MPEG2) for size in ((48, 64), (64, 96))]
    (video := tmp_path / 'joined.m2v').write_bytes(b''.join(each.read_bytes() for each in parts))
    with pytest.raises(DataError, match='size changes from 64x48 to 96x64'):
        list(reader.read_frames(video, deinterlace=True, field_order='tff'))
