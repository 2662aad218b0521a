"""Finds gaps in the numbers of frame names."""

import re
from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise

from dlvr_plugin.data.clips.clip_folders import list_some


def find_missing(names: Sequence[str]) -> str:
    """List the gaps in sorted frame names, which can have any prefix and suffix, and any step. Return '' for none.

    The frame number is the number that most often is the only difference between two consecutive names. A gap is at
    least twice the smallest step, so that rounded timestamps are not gaps.

    >>> find_missing(['f01_x4', 'f02_x4', 'f05_x4', 'f07_x4'])
    'f03_x4 to f04_x4, f06_x4'
    >>> find_missing(['t0', 't33', 't67', 't100']), find_missing(['f10', 'f20', 'f30'])
    ('', '')
    """
    steps: dict[int, list[tuple[list[str], int, int]]] = defaultdict(list)
    for before, after in pairwise(re.split('([0-9]+)', name) for name in names):
        changed = [place for place, (one, other) in enumerate(zip(before, after, strict=False)) if one != other]
        if len(before) == len(after) and len(changed) == 1 and (place := changed[0]) % 2:
            steps[place].append((before, int(before[place]), int(after[place])))
    if not steps:
        return ''
    place = max(steps, key=lambda place: (len(steps[place]), place))
    step = max(1, min(last - first for _, first, last in steps[place]))
    gaps = []
    for parts, first, last in steps[place]:
        if numbers := range(first + step, last - step + 1, step):
            prefix, width, suffix = ''.join(parts[:place]), len(parts[place]), ''.join(parts[place + 1 :])
            gaps.append(' to '.join(f'{prefix}{end:0{width}d}{suffix}' for end in sorted({numbers[0], numbers[-1]})))
    return list_some(gaps, 10)
