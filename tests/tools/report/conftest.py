"""Fixtures for a small evaluation in which each frame's color encodes its method, clip and index."""

import math
import shutil

import numpy as np
import pytest

from dlvr_plugin.tools.report.report_page import write_report
from tests.tools.report.small_evaluations import write_evaluation

NUM_FRAMES, SIZE = 6, (48, 64)
CLIPS = ['000', 'a clip']
METHODS = ['Alpha', '<b>Beta & "co"</b></script>']
METRICS = {
    'psnr': {'label': 'PSNR', 'direction': 'higher', 'decimals': 2, 'unit': 'dB'},
    'lpips': {'label': 'LPIPS', 'direction': 'lower', 'decimals': 3, 'unit': ''},
}


def colour_of(method: int, clip: int, frame: int) -> tuple[int, int, int]:
    """Return the RGB color of a frame. The ground truth has the last method index."""
    return 40 + 80 * method, 20 + 35 * frame, 60 + 120 * clip


def _image_of(method: int, clip: int, frame: int) -> np.ndarray:
    return np.full((*SIZE, 3), colour_of(method, clip, frame)[::-1], np.uint8)


def _result_of(method: int, clip: int) -> dict:
    psnr = [None] + [20.0 + 5 * method + clip + frame / 10 for frame in range(1, NUM_FRAMES)]
    lpips = [0.3 + 0.1 * method - frame / 100 for frame in range(NUM_FRAMES)]
    if (method, clip) == (1, 1):
        psnr[2] = math.inf
    mean = {'psnr': float(np.mean(psnr[1:])), 'lpips': float(np.mean(lpips))}
    return {'mean': mean, 'frames': {'psnr': psnr, 'lpips': lpips}}


@pytest.fixture
def evaluation_folder(tmp_path):
    """Return the folder of an evaluation with two methods and two clips."""
    return write_evaluation(
        tmp_path,
        methods=METHODS,
        clips=CLIPS,
        num_frames=NUM_FRAMES,
        image_of=_image_of,
        metrics=METRICS,
        result_of=_result_of,
        protocol={'crop_border': 8, 'color_space': 'RGB', 'draws': {'seed': 0}, 'note': '<i>'},
    )


@pytest.fixture(scope='module')
def browser():
    playwright = pytest.importorskip('playwright.sync_api', reason='Playwright is not installed')
    chromium = shutil.which('chromium')
    if chromium is None:
        pytest.skip('Chromium is not installed')
    with playwright.sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=chromium, args=['--no-sandbox'])
        yield browser
        browser.close()


@pytest.fixture
def report(evaluation_folder, tmp_path):
    return write_report(evaluation_folder, tmp_path / 'report').page


@pytest.fixture
def open_page(browser):
    """Yield a function that opens a page, and check at teardown that no page logged a message or an error."""
    errors = []
    contexts = []

    def open_page(path, address='', width=1000, height=900, **settings):
        contexts.append(browser.new_context(viewport={'width': width, 'height': height}, **settings))
        page = contexts[-1].new_page()
        page.on('console', lambda message: errors.append(message.text))
        page.on('pageerror', lambda error: errors.append(str(error)))
        page.on('requestfailed', lambda request: errors.append(request.url))
        page.goto(f'{path.as_uri()}{address}')
        page.wait_for_selector('#pane-b img', state='attached')
        return page

    yield open_page
    for context in contexts:
        context.close()
    assert not errors


@pytest.fixture
def page(open_page, report):
    return open_page(report)
