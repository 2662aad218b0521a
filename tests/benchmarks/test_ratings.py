"""Blind pairs, the stored answers and the verdict."""

import cv2
import numpy as np
import pytest

from tests.benchmarks.scripts import import_script

ratings, tables = import_script('ratings'), import_script('tables')


def gray_crops(count=8, **levels):
    return {name: {str(i): np.full((8, 8, 3), level, np.uint8) for i in range(count)} for name, level in levels.items()}


def answer(folders, choose, encoding='utf-8'):
    for folder in folders:
        corners = {file.name: cv2.imread(str(file))[-1, [0, -1], 0] for file in folder.glob('*.png')}
        lines = (f'{name} {("left", "right")[choose(values)]}\n' for name, values in corners.items())
        (folder / 'answers.txt').write_text(''.join(lines), encoding)


@pytest.mark.parametrize(
    ('natural', 'expected'),
    [
        ([np.argmax] * 3, 'More natural, 6-0, 6-0, 6-0'),
        ([np.argmin] * 3, 'Less natural, 0-6, 0-6, 0-6'),
        ([np.argmax, np.argmax, np.argmin], 'Raters disagree, 6-0, 6-0, 0-6'),
        ([np.argmax, np.argmax, lambda _: 0], 'Raters disagree, 6-0, 6-0, 3-3'),  # always the left side
        ([np.argmax] * 2, 'Too few raters, 6-0, 6-0'),
    ],
)
def test_a_verdict_requires_three_raters_who_agree(tmp_path, natural, expected):
    methods = gray_crops(6, Dark=50, Bright=200, Ours=100)
    assert ratings.rate(methods, 'Ours', tmp_path) == []
    answer(tmp_path.glob('sharp_*'), np.argmax, 'utf-16')  # as PowerShell saves it
    for rater, choose in enumerate(natural, 1):
        answer(tmp_path.glob(f'natural_{rater}_*'), choose)
    (file := tmp_path / 'ratings.csv').write_bytes(tables.csv_bytes(ratings.rate(methods, 'Ours', tmp_path)))
    dark, bright = tables.rating_table(tables.read_csv(file)).splitlines()[2:]
    assert dark == f'| Ours against Dark | Preferred, 6-0, 6-0, 6-0 | {expected} |'
    assert bright.startswith('| Ours against Bright | Rated worse, 0-6, 0-6, 0-6 |')


def test_answers_apply_only_to_the_rated_images(tmp_path):
    ratings.rate(methods := gray_crops(Dark=50, Ours=100), 'Ours', tmp_path)
    answer(tmp_path.glob('*_1_*'), np.argmax)
    assert tables.rating_table(ratings.rate(methods, 'Ours', tmp_path)).count(', 8-0 |') == 2
    assert ratings.rate(gray_crops(Dark=50, Ours=101), 'Ours', tmp_path) == []


def test_folders_that_earlier_releases_wrote_keep_their_names(tmp_path):
    ratings.rate(gray_crops(Dark=50, Ours=100), 'Ours', tmp_path)
    released = ['natural_1_b0993fcf', 'natural_2_3e9ee1ca', 'sharp_1_2c81e3ed', 'sharp_2_99e2433a']  # from 0.9
    assert sorted(folder.name for folder in tmp_path.glob('*_[12]_*')) == released


def test_ties_are_omitted_from_the_counts():
    answers = [
        {'method': 'A', 'rater': rater, 'left': 'A', 'right': 'B', 'answer': side}
        for rater, sides in (('2', 'tie tie'), ('1', 'left right right tie'))
        for side in sides.split()
    ]
    assert tables.wins_and_losses(answers) == [(1, 2), (0, 0)]
