"""The evaluations, sweeps and interrupted restoration jobs of earlier releases."""

import filecmp
import time
from pathlib import Path
from typing import Any

from dlvr_plugin.core.filesystem.outputs import MANIFEST

_REWORDED = {  # up to 0.4
    'pixels a frame': 'pixels per frame',
    'weights or a program are missing; dlvr evaluate says which': (
        'missing weights or program; see the log of dlvr evaluate'
    ),
}


def upgrade_evaluation(content: dict[str, Any]) -> None:
    """Give the units and notes of a ``metrics.json`` their current wording, so that results remain comparable."""
    texts = [(metric, 'unit') for metric in content['metrics'].values()] + [(content['protocol'], 'not_measured')]
    for section, key in texts:
        for old, new in _REWORDED.items():
            if isinstance(section.get(key), str):
                section[key] = section[key].replace(old, new)


def predates_manifests(folder: Path) -> bool:
    """Return True if an output folder may be from 0.3 or earlier, so that edits of its files cannot be detected."""
    return not (folder / MANIFEST).exists()


def upgrade_sweep(content: dict[str, Any]) -> None:
    """Add the settings to a ``sweep.json`` that its release implied."""
    content['measure'].setdefault('averaged', False)  # 0.2 evaluated the weights without EMA
    for case in (*content['before'], *content['cases']):
        case.setdefault('label', None)
    if 'color_init_scale' not in content:  # up to 0.11
        content |= {'color_init_scale': 1.0, 'pins_recipes': True}
        for run in content['runs'].values():
            if (network := (run['options'] or {}).get('network_t') or {}).get('type') == 'LossNetT':
                network.setdefault('color_init_scale', 1.0)
            pin_recipes(run['options'])


def pin_recipes(section: Any) -> None:
    """Name the recipes that ``layers`` has selected in the options of a run."""
    if isinstance(section, dict):
        if section.get('type') == 'LearnedPerceptualLoss' and section.get('layers') and not section.get('recipe'):
            section['recipe'] = 'pointwise' if section.get('backbone', 'bundled') == 'bundled' else 'backbone'
        section = list(section.values())
    for each in section if isinstance(section, list) else ():
        pin_recipes(each)


def has_newer_weights(experiment: Path, total_iter: int, results: Path, metrics: Path) -> bool:
    """Return True if a run was retrained, or its weights were replaced, after a sweep wrote its ``metrics`` file.

    Sweeps up to 0.6 recorded no checksums of the weights. File times alone are no proof, because copying resets them.
    """
    final, numbered = (experiment / f'models/net_g_{name}.pth' for name in ('latest', total_iter))
    trained, tested = _last_start(experiment), _last_start(results)
    if final.is_file() and final.stat().st_mtime > (written := metrics.stat().st_mtime):
        if numbered.is_file() and not filecmp.cmp(final, numbered, shallow=False):
            return True
        tested = tested or time.strftime('%Y%m%d_%H%M%S', time.localtime(written))
    return bool(tested) and trained > tested


def _last_start(folder: Path) -> str:
    """Return the latest time in the names of BasicSR's logs, or an empty string if there are none."""
    return max((log.stem[-15:] for log in folder.glob(f'*_{"[0-9]" * 8}_{"[0-9]" * 6}.log')), default='')


def upgrade_plan(content: dict[str, Any]) -> None:
    """Convert the ``plan.json`` of a restoration job from format 1 to format 2.

    Raises:
        ValueError: The job predates 0.11. Its finished segments would not match the new ones.
    """
    if content['format'] != 1:
        return
    if content.pop('has_old_times', True) or content.pop('has_old_output', True) or 'has_old_tiles' not in content:
        raise ValueError('a version before 0.11 has started this job, so it must start again')
    content |= {'format': 2, 'has_full_tiles': content.pop('has_old_tiles')}
