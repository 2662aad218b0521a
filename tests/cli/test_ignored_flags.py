"""A flag that another flag, or the kind of input, switches off stops the command before anything is written."""

from pathlib import Path

import pytest

from dlvr_plugin.cli.main import main
from tests.cli.restore_files import write_model, write_video
from tests.conftest import make_clip
from tests.data.video.field_videos import FILM, write

RESTORE = 'restore film.mp4 --model net_g.pth'
PREPARE = 'data prepare GT out --jobs 1'
NEW = 'options new mine --gt GT'


@pytest.mark.parametrize(
    ('command', 'ignored'),
    [
        (f'{RESTORE} -o out.mp4', '--write frames'),
        (f'{RESTORE} --write frames', '--codec x265'),
        (f'{RESTORE} --no-steady', '--steady-strength 0.5'),
        (f'{RESTORE} --tile 0', '--tile-overlap 8'),
        (f'{RESTORE} --height 64', '--outscale 2'),
        (f'{RESTORE} --field-order progressive', '--deinterlace'),
        (f'{RESTORE} --bf16', '--fp16'),
        ('restore deep.mkv --model net_g.pth --write video', '--bits 8'),
        (PREPARE, '--scale 4'),
        (PREPARE, '--lq-subfolder input'),
        (PREPARE, '--lq-target lq'),
        (PREPARE, '--scene-threshold 10'),
        (PREPARE, '--min-frames 3'),
        (PREPARE, '--seconds-per-minute 2'),
        (f'{PREPARE} --exclude-clips a', '--clips a b'),
        (f'{PREPARE} --degradation motion_blur', '--scale 4'),
        (f'{PREPARE} --degradation BD_centered', '--sigma 1.5'),
        (f'{PREPARE} --degradation BI', '--blur-frames 7'),
        (f'{PREPARE} --degradation BI', '--preset web'),
        (f'{PREPARE} --lq-source LQ --lq-target lq', '--scale 3'),
        (f'{PREPARE} --lq-source LQ --lq-target lq', '--downscale 2'),
        ('data prepare film.mp4 out --jobs 1', '--subfolder GT'),
        ('data check GT', '--scale 2'),
        ('data check train.yml', '--num-frame 3'),
        ('data show train.yml', '--gt-size 128'),
        ('data show GT/a', '--num-frame 5'),
        (f'{NEW} --lq LQ', '--scale 4'),
        (f'{NEW} --lq LQ', '--degradation BI'),
        (f'{NEW} --finetune footage_x2', '--scale 4'),
        (f'{NEW} --degradation BI', '--preset web'),
        (NEW, '--opt train.yml'),
        ('export net_g.pth', '--size 32x32'),
        ('export net_g.pth --onnx net.onnx', '--half'),
    ],
)
def test_flag_without_effect_is_rejected(tmp_path, monkeypatch, host_log, command, ignored):
    monkeypatch.chdir(tmp_path)
    for clip in 'ab':
        make_clip(Path('GT', clip), 2, (32, 32))
        make_clip(Path('LQ', clip), 2, (16, 16))
    Path('train.yml').write_text('datasets: {}')
    if 'net_g' in command:
        write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    if 'film' in command:
        write_video(Path('film.mp4'), (2,))
    if 'deep' in command:
        write(Path('deep.mkv'), FILM[:2], '25', '-c:v', 'ffv1', '-pix_fmt', 'yuv420p10le')
    before = set(Path().rglob('*'))
    assert main([*command.split(), *ignored.split()]) == 1
    assert ignored.split()[0] in host_log[-1]
    assert set(Path().rglob('*')) == before
