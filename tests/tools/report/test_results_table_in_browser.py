import re

import cv2
import numpy as np
import pytest

from dlvr_plugin.tools.report.report_page import write_report
from tests.tools.report.conftest import CLIPS
from tests.tools.report.small_evaluations import edited

playwright = pytest.importorskip('playwright.sync_api', reason='Playwright is not installed')
expect = playwright.expect

pytestmark = pytest.mark.slow


def rows(page):
    return [int(row.get_attribute('data-method')) for row in page.locator('#results tbody tr').all()]


def test_table_marks_best_values_and_sorts_by_column(page):
    cells = page.locator('#results tbody td')
    assert [cell.locator('.number').inner_text() for cell in cells.all()] == ['20.80', '0.275', '∞', '0.375']
    assert [cell.get_attribute('class') for cell in cells.all()] == ['second', 'best', 'best', 'second']
    header = page.locator('#results th[data-column="0"]')
    header.locator('button').click()
    assert rows(page) == [1, 0]
    expect(header).to_have_attribute('aria-sort', 'descending')
    expect(header.locator('button')).to_be_focused()
    page.keyboard.press('Enter')
    assert rows(page) == [0, 1]
    expect(header).to_have_attribute('aria-sort', 'ascending')
    page.select_option('#table-scope', label=f'clip {CLIPS[0]}')
    assert page.locator('#results tr[data-method="1"] .number').first.inner_text() == '25.30'


def test_checkbox_shows_confidence_intervals(page):
    cell = page.locator('#results tbody td').nth(1)
    expect(cell).to_have_attribute('title', re.compile('95%.*0.275 – 0.275'))
    expect(cell.locator('small')).to_have_count(0)
    page.check('#show-intervals')
    expect(cell.locator('small')).to_have_text('0.275 – 0.275')


@pytest.fixture
def wide_report(evaluation_folder, tmp_path):
    """Return a report whose table has three additional metrics."""
    with edited(evaluation_folder) as content:
        for name in ('tof', 'ssim', 'vmaf'):
            content['metrics'][name] = {**content['metrics']['lpips'], 'label': name.upper()}
            for method in content['methods'].values():
                per_clip = [clip[key] for clip in method['clips'].values() for key in ('mean', 'frames')]
                for entry in (method['mean'], method['intervals'], *per_clip):
                    entry[name] = entry['lpips']
    return write_report(evaluation_folder, tmp_path / 'wide').page


def edge_of(page, place):
    """Return the eight leftmost or rightmost pixel columns from a screenshot of the table container."""
    content = np.frombuffer(page.locator('#results-frame').screenshot(), np.uint8)
    image = cv2.imdecode(content, cv2.IMREAD_COLOR).astype(int)
    return image[:, :8] if place == 'left' else image[:, -8:]


def test_overflowing_table_shows_scroll_indicators(open_page, wide_report):
    page = open_page(wide_report, width=390, height=844)
    frame, note = page.locator('#results-frame'), page.locator('#scroll-note')
    expect(frame).to_have_attribute('data-after', 'true')
    expect(frame).to_have_attribute('data-before', 'false')
    expect(note).to_be_visible()
    at_start = {place: edge_of(page, place) for place in ('left', 'right')}
    page.locator('#results-scroll').evaluate('table => table.scrollTo(table.scrollWidth, 0)')
    expect(frame).to_have_attribute('data-after', 'false')
    expect(frame).to_have_attribute('data-before', 'true')
    at_end = {place: edge_of(page, place) for place in ('left', 'right')}
    # Each edge is darker while it shows the scroll shadow than when the table is scrolled to that edge.
    assert np.median(at_end['right']) - np.median(at_start['right']) > 20
    assert np.median(at_start['left']) - np.median(at_end['left']) > 20
    last = page.locator('#results thead th').last.bounding_box()
    assert last['x'] + last['width'] <= 390


def test_table_that_fits_has_no_scroll_indicator(page):
    expect(page.locator('#results-frame')).to_have_attribute('data-after', 'false')
    expect(page.locator('#scroll-note')).to_be_hidden()
