"""The outputs that users share contain no local folder, and figures have useful defaults."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from dlvr_plugin.cli import figure_frames
from dlvr_plugin.tools.report.curve_figures import find_tags
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.helpers import make_lq, save_backbone
from tests.tools.sweep.made_sweeps import make_sweep

SECRET = 'ann_of_acme'


@pytest.fixture
def home(tmp_path, monkeypatch):
    for seed, root in enumerate(('gt', 'ours', 'other')):
        make_clip(tmp_path / SECRET / root / 'a', 3, (48, 48), seed=seed)
    monkeypatch.chdir(tmp_path / SECRET)
    make_lq(Path('gt'), Path('lq'))
    return Path.cwd()


@pytest.mark.slow
def test_no_shared_output_contains_a_local_folder(home):
    weights = save_backbone(home / 'alexnet.pth')
    common = f'evaluate --gt {home}/gt --metrics psnr lpips --lpips-weights {weights} --skip-frames 0 --jobs 1'
    assert dlvr(f'{common} --input {home}/lq --results ours={home}/ours other={home}/other --out out/scores') == 0
    assert SECRET not in Path('out/scores/metrics.json').read_text()
    content = read_evaluation('out/scores')
    assert content['protocol']['lpips_weights'].startswith('alexnet.pth (SHA-256')
    # The evaluations of earlier releases have absolute paths, also in their protocol.
    content['protocol'] |= {'lpips_weights': f'{weights} (SHA-256 0)', 'cut_videos': f'{home}/a.mp4 is truncated'}
    Path('out/scores/metrics.json').write_text(json.dumps(content))
    sweep = make_sweep(home, ['x', 'y'], seeds=[0])
    for case, (name, method) in zip(sweep.cases, content['methods'].items(), strict=True):
        file = sweep.metrics_file(case.runs[0])
        file.parent.mkdir(parents=True)
        file.write_text(json.dumps(content | {'methods': {name: method}}))
    scores, figure = f'{home}/out/scores', f'--evaluation {home}/out/scores --clip a --dpi 30'
    commands = [
        f'report {scores} --pairs ours:other',
        f'report {scores} --embed',
        f'figure crops {figure} --frame 1 --box 0 0 16 16',
        f'figure profile {figure} --row 1',
        f'figure flow {figure} --frame 1',
        f'figure tradeoff {scores} --dpi 30',
        f'sweep table {sweep.folder} --format all',
        f'sweep report {sweep.folder}',
    ]
    for index, command in enumerate(commands):
        assert dlvr(f'{command} --out {home}/out/{index}') == 0
    assert dlvr(f'survey make {scores} --pairs ours:other --participants 1 --out {home}/out/study') == 0
    assert dlvr(f'survey table {home}/out/study') == 0
    Path('out/scores/metrics.json').unlink()
    files = [path for path in Path('out').rglob('*') if path.is_file()]
    assert {'.md', '.tex', '.csv', '.html', '.pdf', '.png', '.txt'} <= {path.suffix for path in files}
    assert [path for path in files if SECRET.encode() in path.read_bytes().replace(b'\\_', b'_')] == []


def test_evaluation_has_relative_paths_and_moves_with_its_frames(home, monkeypatch):
    sources = f'--gt {home}/gt --input lq --bicubic --results ours=ours'
    assert dlvr(f'evaluate {sources} --metrics psnr --skip-frames 0 --out out/scores --jobs 1') == 0
    assert [path for path in Path('out').rglob('*') if path.is_file() and SECRET.encode() in path.read_bytes()] == []
    assert json.loads(Path('out/scores/metrics.json').read_text())['gt_root'] == '../../gt'
    monkeypatch.chdir(home.parent)
    moved = home.rename(home.with_name('moved'))
    for source in ('moved/out/scores', 'moved/out/scores/metrics.json'):
        found = read_evaluation(source)
        roots = found['gt_root'], found['input']['root'], found['methods']['ours']['root']
        assert roots == tuple(str(moved / name) for name in ('gt', 'lq', 'ours'))
    assert dlvr('report moved/out/scores') == 0


@pytest.mark.parametrize(('flag', 'first'), [('--bicubic', 'bicubic'), ('', 'Input (bicubic)')])
def test_figure_has_one_bicubic_panel(home, monkeypatch, flag, first):
    def draw_crops(frames, *args, **kwargs):
        panels.extend(frames)
        return original(frames, *args, **kwargs)

    panels, original = [], figure_frames.draw_crops
    monkeypatch.setattr(figure_frames, 'draw_crops', draw_crops)
    assert (
        dlvr(f'evaluate --gt gt --input lq {flag} --results ours=ours --metrics psnr --skip-frames 0 --out e --jobs 1')
        == 0
    )
    assert dlvr('figure crops --evaluation e --clip a --frame 1 --box 0 0 16 16 --dpi 30 --out crops.png') == 0
    assert panels == [first, 'ours', 'GT']


@pytest.mark.parametrize('mean', ['metrics/Vid4/lpips', 'metrics/lpips'])  # the latter is from BasicSR's video models
def test_curves_show_the_mean_validation_metrics_by_default(mean):
    assert find_tags(['losses/l_pix', mean, f'{mean}/l_accident'], None) == [mean, 'losses/l_pix']


def test_figure_rejects_a_file_type_before_the_slow_imports():
    code = "main(['figure', 'curves', '.', '--out', 'a.svg']); print({'torch', 'matplotlib'} & sys.modules.keys())"
    command = [sys.executable, '-c', f'import sys; from dlvr_plugin.cli.main import main; {code}']
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert '.svg is not supported' in done.stderr
    assert done.stdout == 'set()\n'
