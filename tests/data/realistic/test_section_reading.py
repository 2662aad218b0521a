import pytest

from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.data.realistic import video_codecs
from dlvr_plugin.data.realistic.options import JpegOptions, ModeWeights, NoiseOptions
from dlvr_plugin.data.realistic.presets import PRESETS, read_options


def read(**section):
    return read_options(section, 'd')


def test_empty_options_default_to_real_esrgan_preset():
    assert read() == PRESETS['real_esrgan']


@pytest.mark.parametrize('preset', PRESETS)
def test_each_preset_can_be_loaded_by_name(preset):
    assert PRESETS[preset].preset == preset
    assert read(preset=preset) == PRESETS[preset]


def test_user_options_are_merged_with_preset():
    options = read(preset='phone', change=0.5, first={'noise': {'grey': 0}, 'resize': None}, second=None)
    phone = PRESETS['phone']
    assert options.change == 0.5
    assert options.second is None
    assert options.first.resize is None
    assert options.first.blur == phone.first.blur
    assert options.first.noise == NoiseOptions(**{**vars(phone.first.noise), 'grey': 0})
    assert options.last == phone.last


def test_user_sampling_weights_replace_preset_weights():
    options = read(first={'resize': {'modes': {'area': 2}, 'factor': [0.5, 1.2]}})
    assert options.first.resize.modes == ModeWeights(area=2)
    assert options.first.resize.factor == (0.5, 1.2)
    assert options.first.resize.directions == PRESETS['real_esrgan'].first.resize.directions


def test_stage_added_to_preset_uses_defaults():
    assert read(second={'jpeg': {'probability': 0.5}}).second.jpeg == JpegOptions(probability=0.5)
    assert read(first=None).first is None
    assert read(preset='dvd', first={'jpeg': {}}).first.jpeg == JpegOptions()


@pytest.mark.parametrize('preset', PRESETS)
def test_null_last_stage_keeps_only_the_resize(preset):
    last = read(preset=preset, last=None).last
    assert (last.sinc, last.jpeg, last.video, last.modes) == (None, None, None, PRESETS[preset].last.modes)


def test_null_required_section_falls_back_to_preset():
    assert read(preset='phone', first={'blur': {'kinds': None}}) == PRESETS['phone']


@pytest.mark.parametrize(
    ('section', 'words'),
    [
        ({'preset': 'phon'}, "d.preset .*real_esrgan, real_basicvsr, phone, dvd, web.*'phon'"),
        ({'frist': {}}, 'd.frist: unknown option. Did you mean first?'),
        ({'last': {'noise': {}}}, 'd.last.noise: unknown option.*modes, sinc'),
        ({'first': {'blur': {'kinds': {'isotropic': 1}}}}, 'd.first.blur.kinds.isotropic: unknown option.'),
        ({'first': {'blur': {'kinds': {}}}}, 'd.first.blur.kinds .*weight.*iso, aniso'),
        ({'first': {'blur': {'sigma': [2, 1]}}}, r'd.first.blur.sigma .*\[2, 1\].*\[1, 2\]'),
        ({'first': {'blur': {'sigma': [1]}}}, r'd.first.blur.sigma .*list.*got \[1\]'),
        ({'first': {'blur': {'size': [6, 21]}}}, r'd.first.blur.size .*odd.*\[6, 21\]'),
        ({'first': {'blur': {'size': [7, 1001]}}}, r'd.first.blur.size\[1\] .*101.*got 1001'),
        ({'change': 2}, 'd.change .*1.*got 2'),
        ({'first': {'resize': {'factor_of': 'input'}}}, 'd.first.resize.factor_of .*frames, result'),
        ({'first': {'resize': {'factor': [0.2, 0.5]}}}, r'd.first.resize.directions.up .*\[0.2, 0.5\]'),
        ({'first': {'video': {'codecs': {'av1': 1}}}}, 'd.first.video.codecs.av1: unknown option.'),
        ({'first': 3}, 'd.first .*section.*got 3'),
        ({'first': {'blur': [1, 2]}}, r'd.first.blur .*section.*got \[1, 2\]'),
        ({'first': {'blur': {'sigma': 1.5}}}, 'd.first.blur.sigma .*list.*got 1.5'),
        ({'first': {'noise': {'sigma': ['1e1', 20]}}}, r"d.first.noise.sigma\[0\] .*number.*'1e1'"),
    ],
)
def test_invalid_option_error_includes_full_key_path(section, words):
    with pytest.raises((InvalidValueError, InvalidTypeError), match=f'^{words}'):
        read(**section)


def test_unavailable_codec_error_includes_full_key_path(monkeypatch):
    monkeypatch.setattr(video_codecs, '_is_available', lambda codec: codec != 'h265')
    with pytest.raises(InvalidValueError, match=r'^d.second.video.codecs.h265: .*not supported.*h264, mpeg2'):
        read(preset='phone')
    assert read(preset='phone', second={'video': {'codecs': {'h264': 1}}}).second.video.codecs.h264 == 1
