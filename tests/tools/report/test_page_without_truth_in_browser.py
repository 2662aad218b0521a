"""Browser tests for the HTML report of an evaluation that has a low-quality input but no ground truth."""

import numpy as np
import pytest

from dlvr_plugin.tools.report.report_page import write_report
from tests.tools.report.conftest import CLIPS, METHODS, NUM_FRAMES, SIZE, colour_of
from tests.tools.report.small_evaluations import edited, hash_clip, write_clip
from tests.tools.report.viewer import choose_mode, pixel

playwright = pytest.importorskip('playwright.sync_api', reason='Playwright is not installed')
expect = playwright.expect

pytestmark = pytest.mark.slow

INPUT_COLOUR = (250, 10, 130)


@pytest.fixture
def without_truth(evaluation_folder, tmp_path):
    """Return the evaluation folder with its ground truth replaced by an input that is 4x smaller."""
    root = tmp_path / 'clips/input'
    for name in CLIPS:
        write_clip(root / name, [np.full((SIZE[0] // 4, SIZE[1] // 4, 3), INPUT_COLOUR[::-1], np.uint8)] * NUM_FRAMES)
    with edited(evaluation_folder) as content:
        del content['gt_root']
        for clip in content['clips'].values():
            del clip['sha256']
        clips = {name: {'sha256': hash_clip(root, name)} for name in CLIPS}
        content['input'] = {'root': str(root), 'scale': 4, 'clips': clips}
    return evaluation_folder


def test_input_is_shown_when_ground_truth_is_missing(without_truth, tmp_path, open_page):
    page = open_page(write_report(without_truth, tmp_path / 'report').page)
    assert page.locator('#method-a option').all_inner_texts() == [*METHODS, 'Input (bicubic)']
    assert 'no ground truth' in page.locator('header').inner_text()
    assert page.locator('#results tbody th').all_inner_texts() == METHODS
    assert pixel(page) == colour_of(0, 0, 0)
    page.select_option('#method-b', label='Input (bicubic)')
    page.keyboard.press('t')
    page.keyboard.press('t')
    assert pixel(page) == INPUT_COLOUR
    expect(page.locator('#caption-b')).to_contain_text('B: Input (bicubic)')
    assert page.locator('#caption-b small').inner_text() == ''  # the input has no metrics
    choose_mode(page, 'wipe')
    assert (pixel(page, 0.4), pixel(page, 0.6)) == (colour_of(0, 0, 0), INPUT_COLOUR)
    for mode in ('side', 'difference', 'profile'):
        choose_mode(page, mode)
    size = page.locator('#pane-b img').evaluate('image => [image.naturalHeight, image.naturalWidth]')
    assert size == list(SIZE)


def test_report_works_with_single_method(without_truth, tmp_path, open_page):
    with edited(without_truth) as content:
        del content['input'], content['methods'][METHODS[1]]
    page = open_page(write_report(without_truth, tmp_path / 'report').page)
    assert page.locator('#method-a option').all_inner_texts() == [METHODS[0]]
    assert pixel(page) == colour_of(0, 0, 0)
    page.keyboard.press('t')
    assert pixel(page) == colour_of(0, 0, 0)
    page.keyboard.press('ArrowRight')
    page.wait_for_function("document.querySelector('#pane-b img').src.includes('00000001')")
    assert pixel(page) == colour_of(0, 0, 1)
