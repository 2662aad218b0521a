"""An explicit option of a dataset or a degradation that another option switches off."""

import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.runs.checks.dataset_building import build_checked_dataset
from dlvr_plugin.runs.checks.dataset_options import LIST_OPTIONS
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, read_options

CRF = [30, 31]
# The preset, the stage, its unused option, and the switch if the preset does not set it.
DEGRADATIONS = [
    ('dvd', 'second.blur', {'sigma': [1, 2]}, {}),
    ('phone', 'first.blur', {'sinc_cutoff': [0.5, 1]}, {}),
    ('phone', 'first.blur', {'generalized_beta': [1, 2]}, {}),
    ('phone', 'first.blur', {'plateau_beta': [1, 3]}, {}),
    ('dvd', 'first.resize', {'factor': [0.5, 1]}, {}),
    ('camera_shake', 'first.noise', {'poisson_scale': [1, 2]}, {}),
    ('phone', 'second.video', {'bits_per_pixel': [1, 2]}, {}),
    ('phone', 'second.video', {'vp9_crf': CRF}, {}),
    ('phone', 'second.video', {'mpeg_quantizer': CRF}, {}),
    ('web', 'second.video', {'h265_crf': CRF}, {}),
    ('real_esrgan', 'first.video', {'h264_crf': CRF}, {}),
    ('camera_shake', 'last', {'resize_last': 1}, {}),
    ('real_esrgan', 'first.noise', {'sigma': [5, 6]}, {'kinds': {'poisson': 1}}),
    ('web', 'second.video', {'b_frames': [1, 1]}, {'codecs': {'vp9': 1}}),
    ('real_esrgan', 'first', {'jpeg': {'quality': CRF}}, {'probability': 0}),
    ('real_esrgan', 'last.sinc', {'cutoff': [0.5, 1]}, {'probability': 0}),
    ('real_esrgan', 'shake', {'length': [1, 2]}, {'probability': 0}),
]


def section(preset, stage, values):
    for name in reversed(stage.split('.')):
        values = {name: values}
    return {'type': 'realistic', 'preset': preset, **values}


@pytest.fixture
def clips(tmp_path):
    make_clip(tmp_path / 'a', 3, (16, 16))
    roots = {'dataroot_gt': str(tmp_path), 'io_backend': {'type': 'disk'}}
    return {'name': 'clips', 'type': 'ClipDataset', 'phase': 'train', 'scale': 4, 'num_frame': 3, 'gt_size': 8, **roots}


def assert_rejected(options, key, problems):
    with pytest.raises(InvalidValueError, match=rf'^{key} has no effect.*allow: \[ignored_options\]'):
        build_checked_dataset(options)
    build_checked_dataset(options, {'allow': ['ignored_options']})
    assert problems == []
    build_checked_dataset(options, {'path': {'resume_state': '2.state'}})
    assert len(problems) == 1


@pytest.mark.parametrize(('preset', 'stage', 'unused', 'switch'), DEGRADATIONS)
def test_unused_degradation_option_is_rejected_unless_its_switch_is_explicit(
    clips, problems, preset, stage, unused, switch
):
    degradation, key = section(preset, stage, {**unused, **switch}), f'degradation.{stage}.{next(iter(unused))}'
    if switch:
        build_checked_dataset({**clips, 'degradation': degradation})
        assert [line.startswith(f'{key} has no effect') for line in problems] == [True]
        return
    assert_rejected({**clips, 'degradation': degradation}, key, problems)
    with pytest.raises(InvalidValueError, match=key):  # as dlvr data prepare builds it
        RealisticDegradation.from_options(degradation, scale=4)


def test_crop_movement_requires_a_probability_and_a_whole_input_pixel(clips, problems):
    assert_rejected({**clips, 'moving_first_frame_step': 8}, 'moving_first_frame_step', problems)
    problems.clear()
    moving = {'dataroot_lq': clips['dataroot_gt'], 'moving_first_frame': 0.3, 'moving_first_frame_step': 2}
    assert_rejected({**clips, **moving}, 'moving_first_frame_step', problems)


@pytest.mark.parametrize(('kind', 'key'), LIST_OPTIONS.items())
def test_shorter_list_of_images_is_rejected_with_an_lmdb(tmp_path, problems, monkeypatch, kind, key):
    monkeypatch.setattr('dlvr_plugin.runs.checks.sample_files.check_files', lambda *args: None)
    (root := tmp_path / 'a.lmdb').mkdir()
    (root / 'meta_info.txt').write_text('a.png (8,8,3) 1\nb.png (8,8,3) 1\n')
    (tmp_path / 'list.txt').write_text('a.png\n')
    options = read_options(REPOSITORY / 'options/train/RealESRGAN/train_realesrgan_x4plus_LearnedLoss.yml')
    options = {**options['datasets']['train'], 'type': kind, 'io_backend': {'type': 'lmdb'}, 'filename_tmpl': '{}x4'}
    options.update(dataroot_gt=str(root), dataroot_lq=str(root))
    build_checked_dataset({**options, key: str(root / 'meta_info.txt')})
    assert_rejected({**options, key: str(tmp_path / 'list.txt')}, key, problems)


@pytest.mark.parametrize(
    'changes',
    [
        {'num_frame': 1, 'random_reverse': True, 'interval_list': [2], 'moving_first_frame': 0.3},
        {'moving_first_frame': 0, 'moving_first_frame_step': 4, 'num_prefetch_queue': 4},
        {'degradation': section('dvd', 'first.resize', {'factor': [0.15, 1.5]})},  # the preset's value
        {'degradation': section('real_esrgan', 'first.video', {'h264_crf': CRF, 'by_bit_rate': 0.5})},
        {'degradation': 'realistic'},
    ],
)
def test_harmless_options_are_accepted(clips, problems, changes):
    build_checked_dataset({**clips, **changes})
    assert problems == []
