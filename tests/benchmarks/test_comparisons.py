"""The parts of the comparison scripts that an experiment's conclusion depends on."""

from functools import partial

import numpy as np
import pytest

from dlvr_plugin.core.errors import DataError
from tests.benchmarks.scripts import import_script
from tests.conftest import make_clip

artifacts, ratings, sheets, tables = map(import_script, ('artifacts', 'ratings', 'sheets', 'tables'))


def test_blind_pairs_are_balanced_and_the_answers_recover_the_preference(tmp_path):
    levels = {'reference': 100, 'brighter': 200, 'darker': 50}
    methods = {
        name: {str(crop): np.full((8, 8, 3), level, np.uint8) for crop in range(6)} for name, level in levels.items()
    }
    pairs = {f'{number}.png': pair for number, pair in enumerate(sheets.blind_pairs(methods, 'reference'))}
    keys = {name: key for name, (_, key) in pairs.items()}
    assert sum(key['left'] == 'brighter' for key in keys.values()) == 3
    answers = tmp_path / 'answers.txt'
    lines = (
        f'{name}: {"Left" if image[-1, 0, 0] > image[-1, -1, 0] else "right"}' for name, (image, _) in pairs.items()
    )
    answers.write_text('\r\n'.join(lines), encoding='utf-8-sig')
    found = ratings.read_answers(answers, keys)
    assert sorted(keys[pair][side] for pair, side in found.items()) == ['brighter'] * 6 + ['reference'] * 6
    for wrong in ('0.png both', '99.png left', '0.png left\n0.png left'):
        answers.write_text(wrong)
        with pytest.raises(DataError, match=wrong[:5]):
            ratings.read_answers(answers, keys)


def test_table_has_student_intervals_over_runs():
    assert tables.format_mean([1.0, 2.0, 3.0], 4) == '2.0000 ± 2.4841'  # 4.3027 / sqrt(3)


def test_chroma_noise_ignores_gray_noise():
    noise = np.random.default_rng(0).integers(118, 139, (64, 64, 3), np.uint8)
    assert artifacts.chroma_noise(noise[..., :1].repeat(3, 2)) == pytest.approx(0, abs=1e-3)
    assert artifacts.chroma_noise(noise) > 3


def test_color_drift_ignores_noise_and_finds_a_cast():
    color_drift = import_script('artifacts').color_drift
    truth = np.random.default_rng(0).integers(50, 200, (8, 8, 3), np.uint8)
    assert color_drift(truth[::-1], truth) == 0
    assert color_drift(truth - np.uint8([1, 3, 0]), truth) == 3


def test_degraded_input_is_not_reused_for_other_clips(tmp_path):
    quality = import_script('restore_settings')
    make_input = partial(quality.make_input, tmp_path / 'clean', tmp_path / 'input', quality.INPUTS[0])
    for _ in range(2):
        make_clip(tmp_path / 'clean/a', 2, (16, 16))
        make_input()
    make_clip(tmp_path / 'clean/a', 2, (16, 16), seed=1)
    with pytest.raises(DataError, match='other clips'):
        make_input()
