"""Finds gaps in the numbers of frame names."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

_MOST_LISTED = 10


class Gap(NamedTuple):
    """Consecutive frames that are missing from a sequence."""

    numbers: range
    prefix: str
    width: int  # the number of digits, including leading zeros
    suffix: str

    def names(self) -> Iterator[str]:
        """Yield the names of the missing frames."""
        return (f'{self.prefix}{number:0{self.width}d}{self.suffix}' for number in self.numbers)


def find_gaps(names: Sequence[str]) -> list[Gap]:
    """Return the gaps in sorted frame names, which can have any prefix and suffix, and any step.

    The frame number is the number that most often is the only difference between two consecutive names. A gap is at
    least twice the smallest step, so that rounded timestamps are not gaps.

    >>> [list(gap.names()) for gap in find_gaps(['f01_x4', 'f02_x4', 'f05_x4'])]
    [['f03_x4', 'f04_x4']]
    >>> find_gaps(['t0', 't33', 't67', 't100'])
    []
    """
    steps: dict[int, list[tuple[list[str], int, int]]] = defaultdict(list)
    for before, after in pairwise(re.split('([0-9]+)', name) for name in names):
        changed = [place for place, (one, other) in enumerate(zip(before, after, strict=False)) if one != other]
        if len(before) == len(after) and len(changed) == 1 and (place := changed[0]) % 2:
            steps[place].append((before, int(before[place]), int(after[place])))
    if not steps:
        return []
    place = max(steps, key=lambda place: (len(steps[place]), place))
    step = max(1, min(last - first for _, first, last in steps[place]))
    return [
        Gap(numbers, ''.join(parts[:place]), len(parts[place]), ''.join(parts[place + 1 :]))
        for parts, first, last in steps[place]
        if (numbers := range(first + step, last - step + 1, step))
    ]


def missing_numbers(names: Sequence[str]) -> str:
    """Describe the gaps in the numbering of sorted frame names. Return an empty string if there are none.

    >>> missing_numbers(['f1', 'f2', 'f3', 'f6', 'f7', 'f9'])
    '4 to 5, 8'
    >>> missing_numbers(['f10', 'f20', 'f30'])
    ''
    """
    ends = [(gap.numbers[0], gap.numbers[-1]) for gap in find_gaps(names)]
    named = [str(first) if first == last else f'{first} to {last}' for first, last in ends]
    more = len(named) - _MOST_LISTED
    return ', '.join(named[:_MOST_LISTED]) + (f' and {more} more gaps' if more > 0 else '')
