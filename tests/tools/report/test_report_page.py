import html
import json
import math
import os
import re
import shutil
from urllib.parse import unquote

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli import report as report_command
from dlvr_plugin.cli.main import main, parse
from dlvr_plugin.core.errors import DataError, InUseError
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
from dlvr_plugin.tools.report import report_page
from dlvr_plugin.tools.report.report_page import ReportOptions, write_report
from tests.tools.report.conftest import CLIPS, METHODS, NUM_FRAMES, colour_of
from tests.tools.report.small_evaluations import edited


def read_data(page):
    text = re.search(
        r'<script type="application/json" id="data">(.*?)</script>', page.read_text(encoding='utf-8'), re.DOTALL
    )[1]
    return json.loads(text)


def test_report_includes_every_frame_losslessly(evaluation_folder, tmp_path):
    report = write_report(evaluation_folder, tmp_path / 'out')
    assert report.num_frames == 3 * 2 * NUM_FRAMES
    files = [path for path in (tmp_path / 'out').rglob('*') if path.is_file()]
    assert report.num_bytes == sum(path.stat().st_size for path in files)
    data = read_data(report.page)
    assert [method['name'] for method in data['methods']] == [*METHODS, 'GT']
    for index, clip in enumerate(data['clips']):
        assert clip['frame_rate'] == 24
        for method, entry in enumerate(clip['methods']):
            for frame, url in enumerate(entry['urls']):
                image = cv2.imread(str(tmp_path / 'out' / unquote(url)))
                assert np.unique(image.reshape(-1, 3), axis=0).tolist() == [list(colour_of(method, index, frame)[::-1])]


def test_infinite_and_missing_values_are_preserved(evaluation_folder, tmp_path):
    data = read_data(write_report(evaluation_folder, tmp_path / 'out').page)
    values = data['clips'][1]['methods'][1]['values']['psnr']
    assert values[0] is None
    assert values[2] == math.inf
    assert data['methods'][1]['mean']['psnr'] == math.inf
    assert data['methods'][2]['mean'] is None


def test_report_summarizes_and_preselects_requested_method_pair(evaluation_folder, tmp_path):
    options = ReportOptions(pairs=[f'{METHODS[0]}:{METHODS[1]}'])
    page = write_report(evaluation_folder, tmp_path / 'out', options).page
    finding = re.search('<p class="finding">(.*?)</p>', page.read_text(encoding='utf-8'))[1]
    assert re.match(rf'{METHODS[0]} .*{re.escape(html.escape(METHODS[1]))}: better [^(]*\(LPIPS', finding)
    assert read_data(page)['first_shown'] == [1, 0]


def test_skipped_metrics_are_listed_in_report(evaluation_folder, tmp_path):
    with edited(evaluation_folder) as content:
        content['protocol']['not_measured'] = 'VMAF (no <b>program</b>.)'
    text = write_report(evaluation_folder, tmp_path / 'out').page.read_text(encoding='utf-8')
    assert re.search(r'<p class="finding">[^<]*VMAF \(no &lt;b&gt;program&lt;/b&gt;\.\)</p>', text)


def test_names_and_title_are_html_escaped(evaluation_folder, tmp_path):
    options = ReportOptions(title='<u>Title</u>')
    text = write_report(evaluation_folder, tmp_path / 'out', options).page.read_text(encoding='utf-8')
    assert METHODS[1] not in text
    assert '<i>' not in text
    assert '<u>' not in text
    assert html.escape('<u>Title</u>') in text
    assert text.count('</script>') == 2
    assert '{{' not in text


def test_file_names_are_sanitized_and_unique(evaluation_folder, tmp_path):
    with edited(evaluation_folder) as content:
        content['methods'] = dict(zip(['gt', 'a/ü'], content['methods'].values(), strict=True))
    write_report(evaluation_folder, tmp_path / 'out')
    assert {folder.name for folder in (tmp_path / 'out' / 'frames').iterdir()} == {'gt', 'a', 'GT-2'}


def test_embedded_report_is_single_file(evaluation_folder, tmp_path):
    write_report(evaluation_folder, tmp_path / 'out')
    report = write_report(evaluation_folder, tmp_path / 'out', ReportOptions(embed=True))
    assert [path.name for path in (tmp_path / 'out').iterdir()] == ['index.html']
    assert report.num_bytes == report.page.stat().st_size
    urls = read_data(report.page)['clips'][0]['methods'][0]['urls']
    assert all(url.startswith('data:image/png;base64,') for url in urls)


@pytest.mark.parametrize(('image_format', 'magic'), [('jpg', b'\xff\xd8'), ('webp', b'RIFF')])
def test_lossy_image_format_is_noted_in_footer(evaluation_folder, tmp_path, image_format, magic):
    options = ReportOptions(image_format=image_format, quality=80)
    page = write_report(evaluation_folder, tmp_path / 'out', options).page
    frame = next((tmp_path / 'out' / 'frames').rglob(f'*.{image_format}'))
    assert frame.read_bytes().startswith(magic)
    assert re.search(f'{image_format.upper()} .*quality 80.*compressed', page.read_text(encoding='utf-8'))


def test_clips_option_limits_report_to_selected_clips(evaluation_folder, tmp_path):
    data = read_data(write_report(evaluation_folder, tmp_path / 'out', ReportOptions(clips=[CLIPS[1]])).page)
    assert [clip['name'] for clip in data['clips']] == [CLIPS[1]]
    assert data['num_clips'] == 2
    with pytest.raises(ValueError, match='nope.*000, a clip'):
        write_report(evaluation_folder, tmp_path / 'out', ReportOptions(clips=['nope']))


def test_overwriting_report_preserves_unrelated_files(evaluation_folder, tmp_path):
    page = write_report(evaluation_folder, tmp_path / 'out', ReportOptions(title='One')).page
    (tmp_path / 'out' / 'notes.txt').write_text('mine')
    write_report(evaluation_folder, tmp_path / 'out', ReportOptions(title='Two'))
    assert '<h1>Two</h1>' in page.read_text(encoding='utf-8')
    assert (tmp_path / 'out' / 'notes.txt').exists()
    with pytest.raises(FileExistsError, match='evaluation .*report.*--out'):
        write_report(evaluation_folder, evaluation_folder)
    with pytest.raises(FileExistsError, match=r'metrics\.json'):
        write_report(evaluation_folder, evaluation_folder / 'metrics.json')


def test_write_report_does_not_modify_locked_folder(evaluation_folder, tmp_path):
    out = tmp_path / 'out'
    with FolderLock(lock_inside(out), out):
        with pytest.raises(InUseError, match=rf'out is in use.* {os.getpid()} .*--out'):
            write_report(evaluation_folder, out)
        assert [path.name for path in out.iterdir()] == ['.lock']
    write_report(evaluation_folder, out)
    assert sorted(path.name for path in out.iterdir()) == ['frames', 'index.html']


@pytest.mark.posix('symlinks')
def test_symlinked_frames_folder_is_not_followed(evaluation_folder, tmp_path):
    precious = tmp_path / 'precious'
    precious.mkdir()
    (precious / 'file').touch()
    out = tmp_path / 'out'
    write_report(evaluation_folder, out)
    shutil.rmtree(out / 'frames')
    for name in ('frames', '.frames.partial'):
        (out / name).symlink_to(precious)
    with pytest.raises(FileExistsError, match='frames'):
        write_report(evaluation_folder, out)
    (out / 'frames').unlink()
    num_frames = write_report(evaluation_folder, out).num_frames
    assert [path.name for path in precious.iterdir()] == ['file']
    assert len(list((out / 'frames').rglob('*.png'))) == num_frames > 0


@pytest.mark.posix('fork')
def test_concurrent_writers_leave_one_complete_report(evaluation_folder, tmp_path):
    """Each process either writes the report or raises InUseError. Neither deletes the other's images."""
    out, codes = tmp_path / 'out', set()
    for _ in range(5):
        processes = []
        for _ in range(2):
            process = os.fork()
            if process == 0:
                try:
                    write_report(evaluation_folder, out)
                    os._exit(0)
                except InUseError:
                    os._exit(3)
                finally:
                    os._exit(1)
            processes.append(process)
        codes |= {os.waitstatus_to_exitcode(os.waitpid(process, 0)[1]) for process in processes}
        pictures = set(re.findall(r'frames/[^"]+\.png', (out / 'index.html').read_text(encoding='utf-8')))
        assert pictures
        assert all((out / picture).is_file() for picture in pictures)
        assert sorted(path.name for path in out.iterdir()) == ['frames', 'index.html']
    assert codes <= {0, 3}


def test_truncated_file_names_remain_unique():
    slugs = report_page._slug_all(['a' * 250, 'a' * 251])
    assert len(set(slugs)) == 2
    assert all(len(slug) < 120 for slug in slugs)


def test_interrupted_report_is_rewritten_from_scratch(evaluation_folder, tmp_path):
    (tmp_path / 'out' / '.frames.partial' / 'old').mkdir(parents=True)
    write_report(evaluation_folder, tmp_path / 'out')
    assert sorted(path.name for path in (tmp_path / 'out').iterdir()) == ['frames', 'index.html']
    assert not (tmp_path / 'out' / 'frames' / 'old').exists()


def test_report_fails_if_frames_are_missing(evaluation_folder, tmp_path):
    root = tmp_path / 'clips' / '0'
    (root / CLIPS[1] / '00000003.png').unlink()
    with pytest.raises(DataError, match=r'Alpha.*a clip.* 5 frames.* 6\b'):
        write_report(evaluation_folder, tmp_path / 'out')
    shutil.rmtree(root / CLIPS[1])
    with pytest.raises(DataError, match=r'Alpha.*a clip.* 0 frames.* 6\b'):
        write_report(evaluation_folder, tmp_path / 'out')
    shutil.rmtree(root)
    with pytest.raises(DataError, match=r'Alpha.*clips[/\\]0.*dlvr evaluate'):
        write_report(evaluation_folder, tmp_path / 'out')
    assert not (tmp_path / 'out' / 'index.html').exists()


def test_report_fails_if_frames_changed_after_evaluation(evaluation_folder, tmp_path):
    changed = tmp_path / 'clips' / 'gt' / CLIPS[0] / '00000002.png'
    shutil.copy(tmp_path / 'clips' / '0' / CLIPS[0] / '00000002.png', changed)
    with pytest.raises(DataError, match=r'GT.*00000002\.png.*has changed'):
        write_report(evaluation_folder, tmp_path / 'out')
    assert not (tmp_path / 'out' / 'index.html').exists()


@pytest.mark.posix('permissions')
@pytest.mark.skipif(hasattr(os, 'geteuid') and os.geteuid() == 0, reason='root ignores file permissions')
def test_report_fails_if_output_folder_is_not_writable(evaluation_folder, tmp_path):
    (tmp_path / 'out').mkdir(mode=0o500)
    with pytest.raises(PermissionError, match=re.escape(str(tmp_path / 'out'))):
        write_report(evaluation_folder, tmp_path / 'out')


@pytest.mark.parametrize(
    ('changes', 'message'),
    [
        ({'quality': 101}, 'quality .*101'),
        ({'frame_rate': 0}, 'frame_rate .*got 0'),
        ({'image_format': 'gif'}, 'image_format .*gif'),
    ],
)
def test_invalid_options_are_rejected(changes, message):
    with pytest.raises(ValueError, match=message):
        ReportOptions(**changes)


def test_large_png_report_suggests_webp(evaluation_folder, host_log, monkeypatch):
    monkeypatch.setattr(report_command, '_LARGE', 1000)
    for image_format, expects_hint in (('png', True), ('webp', False)):
        host_log.clear()
        assert main(['report', str(evaluation_folder), '--image-format', image_format]) == 0
        assert any('--image-format webp' in message for message in host_log) == expects_hint


def test_report_command_logs_path_and_size(evaluation_folder, host_log):
    report_command.run(parse(['report', str(evaluation_folder), '--frame-rate', '10', '--clips', '000']))
    page = evaluation_folder / 'report' / 'index.html'
    assert re.fullmatch(rf'{re.escape(str(page))}: 18 frames, 0\.\d MB\.', host_log[-1])
    assert read_data(page)['clips'][0]['frame_rate'] == 10
