"""Writes the ``dlvr evaluate`` command that repeats the scores of a test from its saved frames."""

from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.options.validation_options import ValidationOptions
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.compared_clips import ComparedClips, pair_clips
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, INPUT
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun


def suggest_evaluation(opt: dict[str, Any], options: dict[str, Any], results: Path) -> str:
    """Return the ``dlvr evaluate`` command with the test's protocol, or the reason why it would reject the results."""
    flag, root = ('--gt', options['dataroot_gt']) if options.get('dataroot_gt') else ('--input', options['dataroot_lq'])
    name = opt['name'].replace('=', '_')
    name = name.lower() if name in (GROUND_TRUTH, INPUT) else name
    val = ValidationOptions.from_section(opt['val'])
    protocol = Protocol(skip_frames=val.skip_frames, nan=val.nan, **_psnr_settings(opt['val']))
    allow_cut = bool(options.get('allow_cut_videos'))
    try:
        reference = ComparedClips(Path(root).expanduser(), allow_cut_videos=allow_cut, reading=VideoReading())
        restored = ComparedClips(results)
        pair_clips([reference, restored])
        clips = restored.names if len(restored.names) < len(reference.names) else []
        gt, lq = (reference, None) if flag == '--gt' else (None, reference)
        check = partial(
            EvaluationRun, gt, {name: restored}, metrics=['sharpness'], lq=lq, protocol=protocol, clips=clips
        )
        try:
            match = check(match='name').match
        except DataError:  # results are named after the input frames, or numbered
            match = check(match='order').match
    except DataError as error:
        return f'dlvr evaluate cannot compare these frames with {root}: {error}'
    words = [flag, root, '--results', f'{name}={results}', *(['--clips', *clips] if clips else [])]
    for key, value in asdict(protocol).items():
        if value != getattr(Protocol, key):
            words += [f'--{key.replace("_", "-")}', value]
    words += ['--match', match] * (match != 'name') + ['--allow-cut-videos'] * allow_cut
    out = results.parents[1] / 'evaluation' / (options['name'] if len(opt['datasets']) > 1 else '')
    return f'Next: {format_command("dlvr", "evaluate", *words, "--out", out)}'


def _psnr_settings(val: dict[str, Any]) -> dict[str, Any]:
    """Return the border and color space of the test's first PSNR metric, so that the evaluation reproduces it."""
    for metric in (val.get('metrics') or {}).values():
        if metric['type'] in ('calculate_psnr', 'calculate_psnr_fast'):
            color_space = 'y' if metric.get('test_y_channel') else 'rgb'
            return {'crop_border': metric.get('crop_border', Protocol.crop_border), 'color_space': color_space}
    return {}
