"""No output reveals what its input hides: transparent or cropped pixels, trimmed audio, or the user's folders."""

import struct
from pathlib import Path

import av
import cv2
import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from PIL import Image

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.video.reader import read_video
from dlvr_plugin.runs.inference.loading import load_network
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint
from tests.cli.restore_files import write_model, write_video
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.tools.restoration.videos import NETWORKS, tiny_generator

GRAY, SIDE, HIDDEN = 100, 48, 16
RGB = np.full((SIDE, SIDE, 3), GRAY, np.uint8)
RGB[:, :HIDDEN] = (255, 0, 0)  # every input hides these columns
ALPHA = np.where(RGB[..., 1] > 0, 255, 0).astype(np.uint8)
RGBA = np.dstack([RGB, ALPHA])
PADDED = np.dstack([RGB, 0 * ALPHA])


@pytest.fixture(autouse=True)
def _here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path('in').mkdir()
    write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')


def dlvr(words):
    return main(words.split())


def frames(image, suffix='png', **options):
    Path('in/a').mkdir()
    for index in range(2):
        image.save(f'in/a/{index}.{suffix}', **options)
    return 'in/a'


def rotated_frames():
    exif = Image.Exif()
    exif[0x0112] = 6
    return frames(Image.fromarray(np.rot90(RGBA)), exif=exif)


def palette_frames():
    image = Image.fromarray(ALPHA // 255)
    image.putpalette([255, 0, 0, GRAY, GRAY, GRAY])
    return frames(image, transparency=0)


def video(name, *options, images=(RGBA, RGBA)):
    source = ('-f', 'rawvideo', '-pix_fmt', 'rgba', '-s', f'{SIDE}x{SIDE}', '-i', '-')
    ffmpeg(*source, *options, f'in/{name}', content=np.stack(images).tobytes())
    return f'in/{name}'


def matroska_crop():
    path = Path(video('a.mkv', '-c:v', 'ffv1', '-pix_fmt', 'yuv444p', '-write_crc32', '0'))
    display_unit, crop_left = b'\x54\xb2\x81\x04', b'\x54\xcc\x81' + bytes([HIDDEN])
    path.write_bytes(path.read_bytes().replace(display_unit, crop_left, 1))
    return str(path)


def clean_aperture():
    path = Path(video('a.mp4', *X264))
    content = bytearray(path.read_bytes())
    box = struct.pack('>I4s8i', 40, b'clap', SIDE - HIDDEN, 1, SIDE, 1, HIDDEN // 2, 1, 0, 1)
    place = content.rindex(b'moov')
    for parent in (b'moov', b'trak', b'mdia', b'minf', b'stbl', b'stsd', b'avc1'):
        place = content.index(parent, place)
        struct.pack_into('>I', content, place - 4, struct.unpack_from('>I', content, place - 4)[0] + len(box))
    place = content.index(b'avcC', place) - 4
    path.write_bytes(content[:place] + box + content[place:])
    return str(path)


X264 = ('-c:v', 'libx264', '-qp', '0', '-pix_fmt', 'yuv444p')
INPUTS = {
    'PNG': lambda: frames(Image.fromarray(RGBA)),
    'rotated PNG': rotated_frames,
    'palette': palette_frames,
    'color key': lambda: frames(Image.fromarray(RGB), transparency=(255, 0, 0)),
    'gray key': lambda: frames(Image.fromarray(RGB[..., 0]), transparency=255),
    'gray TIFF': lambda: frames(Image.fromarray(RGBA[..., ::3]), 'tif'),
    'TIFF': lambda: frames(Image.fromarray(RGBA), 'tif'),
    'WebP': lambda: frames(Image.fromarray(RGBA), 'webp', lossless=True, exact=True),
    'RGBA video': lambda: video('a.mov', '-c:v', 'qtrle'),
    'ProRes 4444': lambda: video('a.mov', '-c:v', 'prores_ks', '-pix_fmt', 'yuva444p10le'),
    'VP9 alpha': lambda: video('a.webm', '-c:v', 'libvpx-vp9', '-lossless', '1', '-pix_fmt', 'yuva420p'),
    'Matroska crop': matroska_crop,
    'MP4 crop': clean_aperture,
    'H.264 crop': lambda: video('a.mp4', *X264, '-bsf:v', f'h264_metadata=crop_left={HIDDEN}'),
}
# With a strength of 0, the result is the resized input, so its colors are known.
RESTORE = 'restore {} --model net_g.pth --strength 0 --outscale 1'
OUTPUTS = {
    'frames': (f'{RESTORE} -o out', 'out/*.png'),
    'video': (f'{RESTORE} -o out.mkv --codec ffv1', 'out.mkv'),
    'preview': (f'{RESTORE} -o out --preview 1', 'out_preview/[ab]*.png'),
    'dataset': ('data prepare in out --jobs 1 --lossy', 'out/*/*.png'),
}


@pytest.mark.extended
@pytest.mark.parametrize('output', OUTPUTS)
@pytest.mark.parametrize('kind', INPUTS)
def test_hidden_pixels_reach_no_output(kind, output):
    source, (command, pattern) = INPUTS[kind](), OUTPUTS[output]
    is_video = Path(source).is_file()
    assert dlvr(command.format(source) + ' --min-frames 1' * (is_video and output == 'dataset')) == 0
    paths = list(Path().glob(pattern))
    assert paths
    for path in paths:
        image = next(read_video(path)) if output == 'video' else cv2.imread(str(path))  # ignores any alpha channel
        assert image.shape[:2] == (SIDE, SIDE - HIDDEN * ('crop' in kind))
        assert image[:, : HIDDEN - SIDE].max(initial=0) <= 12  # resizing blurs the edge
        assert np.abs(image[:, HIDDEN - SIDE + 3 :].astype(int) - GRAY).max() <= 4  # chroma is interpolated


def frame_folder(images, suffix='png'):
    Path('in/a').mkdir()
    for index, image in enumerate(images):
        Image.fromarray(image).save(f'in/a/{index}.{suffix}')
    return 'in/a'


WITH_ALPHA = {
    'MOV': lambda images: video('a.mov', '-c:v', 'qtrle', images=images),
    'MKV': lambda images: video('a.mkv', '-c:v', 'ffv1', images=images),
    'AVI': lambda images: video('a.avi', '-c:v', 'huffyuv', images=images),
    'PNG': frame_folder,
    'TIFF': lambda images: frame_folder(images, 'tif'),
}


@pytest.mark.parametrize('output', ['frames', 'preview', 'dataset'])
@pytest.mark.parametrize('kind', ['MOV', 'MKV', 'PNG', 'TIFF'])
def test_fully_transparent_input_is_rejected(kind, output, host_log):
    assert dlvr(OUTPUTS[output][0].format(WITH_ALPHA[kind]([PADDED] * 2))) == 1
    assert 'is fully transparent' in host_log[-1]
    assert not list(Path().glob('out*'))


@pytest.mark.parametrize('kind', WITH_ALPHA)
def test_clip_that_starts_fully_transparent_keeps_its_alpha_channel(kind):
    assert dlvr(OUTPUTS['frames'][0].format(WITH_ALPHA[kind]([PADDED, PADDED, RGBA]))) == 0
    first, _, last = (cv2.imread(str(path)) for path in sorted(Path('out').glob('*.png')))
    assert not first.any()
    assert last[0, [0, -1]].tolist() == [[0] * 3, [GRAY] * 3]


def test_blank_image_is_restored():
    Image.new('RGBA', (SIDE, SIDE), (255, 255, 255, 0)).save('blank.png')
    assert dlvr('restore blank.png --model net_g.pth -o out.png') == 0


@pytest.mark.parametrize('dtype', [np.uint8, np.uint16])
def test_image_keeps_its_depth_and_alpha_and_ignores_the_hidden_colors(dtype):
    unit = np.iinfo(dtype).max // 255
    for name, color in (('a', 0), ('b', 255)):
        image = RGBA.copy()
        image[:, :HIDDEN, :3], image[:, -8:, 3] = color, 51
        cv2.imwrite(f'in/{name}.png', image.astype(dtype) * unit)
    assert dlvr('restore in/*.png --model net_g.pth -o out') == 0
    first, second = (cv2.imread(f'out/{name}.png', cv2.IMREAD_UNCHANGED) for name in 'ab')
    assert np.array_equal(first, second)
    assert first.dtype == dtype
    assert first[0, [0, 2 * SIDE, -1], 3].tolist() == [0, 255 * unit, 51 * unit]


@pytest.mark.parametrize('out', ['out.mkv', 'out.mp4', 'out.mov'])
@pytest.mark.parametrize('source', ['a.mkv', 'a.mp4', 'a.mov'])
def test_location_of_a_recording_is_not_copied(source, out):
    place = '+12.3456+065.4321/'
    names = ('location', 'location-eng', 'com.apple.quicktime.location.ISO6709', 'GPSCoordinates')
    tags = [word for name in names for flag in ('-metadata', '-metadata:s') for word in (flag, f'{name}={place}')]
    own_names = ('-movflags', 'use_metadata_tags') * (source == 'a.mov')  # as an iPhone writes them
    plain = video('plain.mp4', *X264)
    ffmpeg('-i', plain, '-f', 'lavfi', '-i', 'sine=d=0.1', *tags, '-metadata', 'title=Holiday', *own_names, source)

    def tags_of(path):
        with av.open(path) as file:
            return ' '.join(text for each in (file, *file.streams) for text in each.metadata.values())

    assert '12.345' in tags_of(source)
    assert dlvr(f'restore {source} --model net_g.pth -o {out}') == 0
    assert 'Holiday' in tags_of(out)
    assert '12.345' not in tags_of(out)
    assert b'12.345' not in Path(out).read_bytes()


@pytest.mark.parametrize('out', ['out.mkv', 'out.mp4'])
def test_audio_that_an_edit_list_hides_is_not_copied(out):
    write_video(Path('long.mp4'), (30,))
    ffmpeg('-i', 'long.mp4', '-f', 'lavfi', '-i', 'sine=d=1.2', '-c:v', 'copy', 'sound.mp4')
    ffmpeg('-ss', '1', '-i', 'sound.mp4', '-c', 'copy', 'trimmed.mp4')
    assert dlvr(f'restore trimmed.mp4 --model net_g.pth -o {out}') == 0
    with av.open(out, container_options={'ignore_editlist': '1'}) as file:
        assert 0.19 < sum(frame.samples for frame in file.decode(audio=0)) / 44100 < 0.35


@pytest.mark.parametrize(('out', 'lengths'), [('out.mkv', [5]), ('out.mp4', [5, 5])])
def test_second_video_stream_is_dropped_if_its_trimmed_frames_would_play(out, lengths, host_log):
    video('long.mp4', '-map', '0', '-map', '0', *X264, images=[RGBA] * 30)
    ffmpeg('-ss', '1', '-i', 'in/long.mp4', '-map', '0', '-c', 'copy', 'trimmed.mp4')
    assert dlvr(f'restore trimmed.mp4 --model net_g.pth -o {out}') == 0
    with av.open(out) as file:
        shown = [packet.stream.index for packet in file.demux() for _ in packet.decode()]
    assert np.bincount(shown).tolist() == lengths
    assert any('is dropped' in line for line in host_log) == (len(lengths) == 1)


@pytest.mark.extended
@pytest.mark.parametrize(
    'command',
    [
        'export {0}/vsr.pth out/a.safetensors',
        'export {0}/vsr.pth out/a.pth',
        'export {0}/esrgan.pth --onnx out/a.onnx',
        'blend {0}/vsr.pth {0}/vsr.pth -o out/a.pth',
        'convert ESRGAN {0}/old.pth out/a.pth',
        'convert RRDBNet {0}/esrgan.pth out/a.pth',
        'convert to-MMagic {0}/vsr.pth out/a.pth',
        'restore {0}/a.mp4 --model {0}/vsr.pth -o out/a.mp4 --write both',
        'restore {0}/a.mp4 --model {0}/vsr.pth -o out/a.mkv --preview 1',
        'data prepare {0}/a.mp4 out/a --jobs 1 --min-frames 1',
    ],
)
def test_output_contains_no_absolute_path(tmp_path, command):
    folder = tmp_path / 'in'
    write_video(folder / 'a.mp4', (2,))
    network = NETWORKS['BasicVSR'] | {'spynet_path': str(folder / 'spynet.pth')}
    description = {'run': 'run', 'scale': 4, 'network': network}  # as earlier releases have saved it
    weights = tiny_generator('BasicVSR').net.state_dict()
    write_checkpoint(folder / 'vsr.pth', {'params': weights, 'description': description})
    if 'esrgan' in command or 'old' in command:
        pytest.importorskip('onnxruntime')
        esrgan = build_network({'type': 'RRDBNet', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 8, 'num_block': 1})
        description['network'] = {'type': 'SpandrelNet', 'path': str(folder / 'pretrained.pth')}
        torch.save({'params': esrgan.state_dict(), 'description': description}, folder / 'esrgan.pth')
        assert dlvr('convert RRDBNet in/esrgan.pth in/old.pth') == 0
    assert main([word.format(folder) for word in command.split()]) == 0
    files = [path for path in Path('out').rglob('*') if path.is_file()]
    assert files
    assert not [path for path in files if tmp_path.name.encode() in path.read_bytes()]
    if command.startswith(('export {0}/vsr', 'blend')):
        load_network(command.split()[-1])


@pytest.mark.parametrize(
    ('network', 'changes'),
    [
        ({'type': 'IconVSR', 'spynet_path': '/ann/a.pth', 'edvr_path': r'C:\ann\b.pth'},
         {'spynet_path': None, 'edvr_path': None}),
        ({'type': 'SpandrelNet', 'path': '/ann/a.pth'}, {'path': 'a.pth'}),
        ({'type': 'Custom', 'kernel_file': '/ann/a.npy'}, {}),  # its constructor reads the file
    ],
)  # fmt: skip
def test_training_checkpoint_has_only_the_absolute_paths_that_loading_requires(network, changes):
    opt = {'network_g': dict(network)}
    assert describe_network(opt, 'net_g')['network'] == network | changes
    assert opt == {'network_g': network}
