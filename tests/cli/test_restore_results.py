"""Tests that ``dlvr restore`` never silently writes a wrong result, and that its videos suit common players."""

import importlib.util
from pathlib import Path
from types import SimpleNamespace

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.video.interlacing import find_interlacing
from dlvr_plugin.data.video.probe import probe_video
from dlvr_plugin.data.video.source import VideoSource
from dlvr_plugin.tools.engine import openvino_backend
from dlvr_plugin.tools.engine.engine import Engine
from dlvr_plugin.tools.restoration import autotune, pipeline
from dlvr_plugin.tools.restoration.scan import find_scenes
from tests.cli.restore_files import write_frames, write_model, write_video
from tests.data.video.ffmpeg_videos import ffmpeg, make_video, pictures
from tests.tools.restoration.videos import moving_images, tiny_generator


@pytest.fixture
def restore(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_video(tmp_path / 'film.mp4', (2,), size=(30, 54))
    write_frames(tmp_path / 'frames', moving_images(2))
    return lambda words: main(['restore', '--model', 'net_g.pth', *words.split()])


def write_capture(path, order, *codec):
    """Write an interlaced video of a moving box without interlace flags, and return the frames of its first fields."""
    fields = np.full((12, 48, 96, 3), 40, np.uint8)
    for index, field in enumerate(fields):
        field[8:40, 8 + 4 * index : 32 + 4 * index] = 220
    woven, later = fields[::2].copy(), slice(order == 'tff', None, 2)
    woven[:, later] = fields[1::2, later]
    make_video(path, woven, pixel_format='yuv422p', **({'codec': codec} if codec else {}))
    return fields[::2]


@pytest.mark.parametrize('order', ['tff', 'bff'])
@pytest.mark.parametrize(('name', 'codec'), [('tape.mp4', ()), ('tape.avi', ('-c:v', 'huffyuv'))])
def test_deinterlace_detects_field_order_without_interlacing_metadata(tmp_path, host_log, name, codec, order):
    expected = write_capture(tmp_path / name, order, *codec)
    frames = np.stack([frame.image for frame in VideoSource(tmp_path / name, deinterlace=True).read()])
    assert np.abs(frames.astype(int) - expected).mean() < 1  # the combed frames differ by 5
    assert any(f'({order})' in line for line in host_log)


def test_deinterlace_respects_field_order_and_cannot_change_on_resume(restore, host_log):
    write_capture(Path('tape.mp4'), 'tff')
    assert restore('tape.mp4 -o plain') == 0
    assert any('--deinterlace' in line for line in host_log)
    for order in ('tff', 'bff'):
        assert restore(f'tape.mp4 -o {order} --deinterlace --field-order {order}') == 0
    assert not np.array_equal(*(cv2.imread(f'{order}/00000002.png') for order in ('tff', 'bff')))
    assert restore('tape.mp4 -o half --share 1/2 --segment 2') == 0
    assert restore('tape.mp4 -o half --segment 2 --deinterlace') == 1  # half of the frames would stay combed


def test_progressive_video_is_not_reported_as_interlaced(tmp_path):
    assert find_interlacing(probe_video(make_video(tmp_path / 'a.mp4', pictures()))).evidence is None


@pytest.mark.parametrize('value', [float('nan'), float('inf')])
def test_non_finite_output_stops_the_job_and_keeps_finished_segments(restore, monkeypatch, host_log, value):
    images = moving_images(9)
    images[7] = np.full_like(images[7], 255)
    write_frames(Path('long'), images)
    prepare = Engine.prepare
    with monkeypatch.context() as patch:
        patch.setattr(
            Engine, 'prepare', lambda self, image: prepare(self, image) * (value if image.min() == 255 else 1)
        )
        assert restore('long -o out --start 1 --segment 2 --scene-threshold 0 --bf16') == 1
    assert all(part in host_log[-1] for part in ('frame 7', 'net_g.pth', '--bf16'))
    assert not Path('out').exists()
    assert len(list(Path('.out.restoring').glob('*.done'))) == 3


@pytest.mark.parametrize('tint', [(1, 1, 1), (1, 0.85, 0.6)], ids=['gray', 'sepia'])
def test_scene_cut_is_detected_in_monochrome_video(tint):
    scenes = [moving_images(4, (90, 160), seed) for seed in (0, 1)]
    gray = [cv2.normalize(image[..., 0], None, 0, 255, cv2.NORM_MINMAX) for scene in scenes for image in scene]
    frames = [(image[..., None] * np.array(tint)).astype(np.uint8) for image in gray]
    assert find_scenes(frames, threshold=27) == [0, 4, 8]


@pytest.mark.parametrize(
    ('words', 'size', 'pixel_format'),
    [
        ('--outscale 1.5', (44, 80), 'yuv420p'),
        ('--outscale 1.5 --pixel-format yuv444p', (45, 81), 'yuv444p'),
        ('--outscale 1.5 --pixel-format yuv422p', (45, 80), 'yuv422p'),
    ],
)
def test_outscale_rounds_output_size_to_fit_chroma_subsampling(restore, words, size, pixel_format):
    assert restore(f'film.mp4 -o out.mp4 {words}') == 0
    info = probe_video('out.mp4')
    assert (info.size, info.pixel_format) == (size, pixel_format)


def test_grayscale_video_is_encoded_as_yuv420p(restore):
    ffmpeg('-i', 'film.mp4', '-pix_fmt', 'gray', '-c:v', 'ffv1', 'gray.mkv')
    assert restore('gray.mkv -o out.mp4') == 0
    assert probe_video('out.mp4').pixel_format == 'yuv420p'


@pytest.mark.parametrize('name', ['out.mp4', 'out.mov'])
def test_moov_atom_is_written_before_media_data(restore, name):
    assert restore(f'film.mp4 -o {name}') == 0
    content = Path(name).read_bytes()
    assert content.index(b'moov') < content.index(b'mdat')


@pytest.mark.parametrize(('source', 'result'), [('film.mp4', 'film_x4.mkv'), ('frames --write video', 'frames_x4.mkv')])
def test_ffv1_codec_defaults_to_mkv_container(restore, source, result):
    assert restore(f'{source} --codec ffv1') == 0
    assert probe_video(result).codec == 'ffv1'


@pytest.mark.parametrize('metadata', ['max-cll=4000,400', 'master-display=G(1,1)B(1,1)R(1,1)WP(1,1)L(40000000,1)'])
def test_tonemap_uses_peak_luminance_metadata_to_preserve_highlights(tmp_path, metadata):
    codes = np.array([0.76, 0.83, 0.9])  # PQ of about 1080, 2050 and 3900 cd/m2
    steps = np.broadcast_to(np.repeat(np.round(255 * codes), 32).astype(np.uint8)[:, None], (2, 32, 96, 3))
    parameters = f'log-level=error:lossless=1:transfer=smpte2084:colorprim=bt2020:{metadata}'
    tags = ('-bsf:v', 'hevc_metadata=transfer_characteristics=16')
    codec = ('-c:v', 'libx265', '-x265-params', parameters)
    path = make_video(tmp_path / 'hdr.hevc', steps.copy(), pixel_format='yuv420p10le', codec=codec, more=tags)
    low, middle, high = next(VideoSource(path, tonemap=True).read()).image[16, 16::32, 1] / 257
    assert low + 5 < middle < high - 3 < 255


@pytest.mark.parametrize(
    ('words', 'flag'),
    [
        ('film.mp4 --model footage', '--model'),
        ('film.mp4 --fps 50', '--fps'),
        ('film.mp4 --fps 24', '--fps'),
        ('frames --fps 50', '--fps'),
        ('film.mp4 --field-order tff', '--field-order'),
        ('frames --deinterlace', '--deinterlace'),
        ('frames/f0.png --tonemap', '--tonemap'),
        ('frames --codec x265', '--codec'),
        ('film.mp4 -o out --quality 20', '--quality'),
        ('film.mp4 --bits 16', '--bits'),
        ('film.mp4 --chunk 5', '--chunk'),
        ('film.mp4 --padding circle', '--padding'),
        ('film.mp4 --tile 0 --tile-overlap 8', '--tile-overlap'),
        ('film.mp4 --blend net_g.pth', '--blend'),
    ],
)
def test_flag_that_has_no_effect_is_rejected(restore, host_log, words, flag):
    before = sorted(Path().rglob('*'))
    assert restore(words) == 1
    assert flag in host_log[-1]
    assert sorted(Path().rglob('*')) == before


@pytest.mark.parametrize('words', ['film.mp4 --fps 25 --chunk 30 --bits 8', 'film.mp4 frames --fps 50 --write video'])
def test_flag_is_accepted_if_any_input_uses_it(restore, words):
    assert restore(words) == 0


def test_unwritable_folder_error_suggests_a_different_output_path(restore, monkeypatch, host_log):
    def deny(*_, **__):
        raise PermissionError(13, 'Permission denied')

    monkeypatch.setattr('dlvr_plugin.tools.video_writing.concat.TemporaryFile', deny)
    assert restore('film.mp4') == 1
    assert 'with -o' in host_log[-1]


def test_openvino_backend_suggests_installing_onnx_when_it_is_missing(restore, monkeypatch, host_log):
    find_spec = importlib.util.find_spec
    monkeypatch.setattr(
        importlib.util, 'find_spec', lambda name, *more: None if name == 'onnx' else find_spec(name, *more)
    )
    assert restore('film.mp4 --engine openvino') == 1
    assert 'pip install openvino onnx' in host_log[-1]


def test_anamorphic_preview_has_the_displayed_shape_and_frames_cause_a_warning(restore, host_log):
    ffmpeg('-i', 'film.mp4', '-vf', 'setsar=3/2', '-pix_fmt', 'yuv420p10le', 'wide.mp4')
    for words, name, size in (('', 'x4', (120, 324)), ('--height 60p', '60p', (60, 162))):
        assert restore(f'wide.mp4 --preview 1 {words}') == 0
        assert {cv2.imread(f'wide_{name}_preview/{each}_1.png').shape[:2] for each in ('before', 'after')} == {size}
    for words, is_warned in (('-o square --height 60', False), ('-o stretched', True)):
        assert restore(f'wide.mp4 {words}') == 0
        assert any('Use --height' in line for line in host_log) == is_warned


@pytest.mark.parametrize('name', ['out.mkv', 'out.mp4'])
def test_subtitle_that_spans_the_start_is_shown_for_its_remaining_time(restore, name):
    write_video(Path('long.mp4'), (10,))
    Path('a.srt').write_text('1\n00:00:00,000 --> 00:00:00,080\nOld\n\n2\n00:00:00,100 --> 00:00:00,320\nHello\n')
    ffmpeg('-i', 'long.mp4', '-i', 'a.srt', '-c', 'copy', 'long.mkv')
    assert restore(f'long.mkv --start 0.2s -o {name}') == 0
    assert ffmpeg('-i', name, '-f', 'srt', '-').split() == b'1 00:00:00,000 --> 00:00:00,120 Hello'.split()


@pytest.mark.parametrize(('seconds', 'expected'), [(50, 'winograd'), (95, 'torch')])
def test_auto_engine_times_winograd_on_an_unmeasured_cpu(restore, monkeypatch, seconds, expected):
    timings, used = {'torch': 100, 'winograd': seconds}, []
    monkeypatch.setattr('torch.backends.cpu.get_cpu_capability', lambda: 'AVX512')
    monkeypatch.setattr('dlvr_plugin.tools.engine.winograd.is_wide', lambda _: True)
    monkeypatch.setattr(autotune, '_TIMING_PIXELS', 0)
    monkeypatch.setattr(autotune, 'measure_seconds', lambda engine, *_: timings[engine.options.runtime])
    monkeypatch.setattr(pipeline, '_log_estimate', lambda _, __, engine, *___: used.append(engine.options.runtime))
    assert restore('film.mp4') == 0
    assert used == [expected]


@pytest.mark.parametrize(('seconds', 'expected'), [(50, 'openvino'), (95, 'torch')])
def test_auto_engine_follows_the_timing_and_keeps_its_choice_on_resume(restore, monkeypatch, seconds, expected):
    timings, used = {'torch': 100, 'openvino': seconds}, []
    network = SimpleNamespace(restore=tiny_generator('SRVGGNetCompact').net.requires_grad_(False), step=None)
    monkeypatch.setattr(openvino_backend, 'is_installed', lambda: True)
    monkeypatch.setattr(openvino_backend, 'make', lambda _: network)
    monkeypatch.setattr(autotune, '_TIMING_PIXELS', 0)
    monkeypatch.setattr(autotune, 'measure_seconds', lambda engine, *_: timings[engine.options.runtime])
    monkeypatch.setattr(pipeline, '_log_estimate', lambda _, __, engine, *___: used.append(engine.options.runtime))
    assert restore('film.mp4 --segment 1 --share 1/2') == 0
    timings['openvino'] = 145 - seconds
    assert restore('film.mp4 --segment 1') == 0
    assert used == [expected] * 2
