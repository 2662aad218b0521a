"""Attention checks can be passed, and their outcome is exported."""

import csv
from pathlib import Path

import cv2
import numpy as np
import pytest

from dlvr_plugin.tools.survey.pages import collect_files
from dlvr_plugin.tools.survey.study import read_study
from dlvr_plugin.tools.survey.tables import format_csv
from tests.command_line import dlvr
from tests.tools.survey.answer_files import write_file


@pytest.fixture(autouse=True)
def _workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def make_study(contrasts, flags=''):
    Path('gt/a').mkdir(parents=True)
    for index, contrast in enumerate(contrasts):
        cv2.imwrite(f'gt/a/{index}.png', np.random.randint(0, contrast + 1, (32, 32, 3), np.uint8))
    assert dlvr('evaluate --gt gt --results a=gt b=gt --metrics psnr --skip-frames 0 --jobs 1 --out ev') == 0
    assert dlvr(f'survey make ev --pairs a:b --participants 1 --out made {flags}') == 0
    return read_study(Path('made'))[0]


def test_checks_and_practice_avoid_flat_frames():
    study = make_study([0, 200, 2], '--checks 2')
    assert {each.frame for each in study.comparisons if each.kind in ('bicubic', 'practice')} == {1}


@pytest.mark.parametrize('flags', ['', '--whole-clips'])
def test_study_without_detail_warns(host_log, flags):
    make_study([0, 2, 0], flags)
    assert any('--checks 0' in line for line in host_log)


def test_default_number_of_frames_suits_single_images():
    assert sum(each.kind == 'trial' for each in make_study([200]).comparisons) == 1


@pytest.mark.parametrize('choice', ['a', 'b'])
def test_csv_has_the_expected_answer_and_the_reason_for_exclusion(store, choice):
    collect_files(store, [write_file(store, Path('a.json'), choice=choice)])
    rows = {row['kind']: row for row in csv.DictReader(format_csv(store.study, store.read()).splitlines())}
    assert rows['bicubic']['expected'] in ('a', 'b')
    assert rows['trial']['excluded'] == ('' if rows['bicubic']['expected'] == choice else 'failed check')
