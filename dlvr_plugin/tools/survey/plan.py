"""Seeded randomization of trial selection, trial order and A/B assignment for each user study participant."""

from collections.abc import Sequence
from typing import get_args

import numpy as np

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.survey.study import Comparison, Kind, Turn


def draw_turns(
    comparisons: Sequence[Comparison], *, num_participants: int, num_trials: int | None, seed: int
) -> list[tuple[Turn, ...]]:
    """Generate a randomized sequence of questions for each participant. The result is deterministic for a given seed.

    Practice trials come first, in a fixed order. Regular trials and attention checks follow, shuffled for each
    participant. Placement is counterbalanced: each method of a pair is shown as option A in about half of a
    participant's trials. If each participant sees only a subset of the trials, the least frequently assigned trials
    are picked first, so that the number of participants per trial differs by at most one.

    Raises:
        InvalidValueError: If ``num_trials`` exceeds the number of available trials.
    """
    by_kind = {kind: [index for index, each in enumerate(comparisons) if each.kind == kind] for kind in get_args(Kind)}
    trials = by_kind['trial']
    if num_trials is not None and not 1 <= num_trials <= len(trials):
        raise InvalidValueError(
            f'trials must be between 1 and {len(trials)} (the number of trials in the study), got {num_trials}.'
        )
    checks = by_kind['same'] + by_kind['bicubic']
    rng = np.random.default_rng(seed)
    times_drawn = np.zeros(len(trials), int)
    plans = []
    for _ in range(num_participants):
        # Break ties between equally used trials at random.
        chosen = np.lexsort((rng.random(len(trials)), times_drawn))[:num_trials]
        times_drawn[chosen] += 1
        own = [trials[index] for index in chosen]
        turns = [*_draw_sides(own, rng), *_draw_sides(checks, rng)]
        practice = _draw_sides(by_kind['practice'], rng)
        plans.append((*practice, *(turns[index] for index in rng.permutation(len(turns)))))
    return plans


def _draw_sides(indices: Sequence[int], rng: np.random.Generator) -> list[Turn]:
    """Randomly assign the two images of each comparison to positions A and B, returning one ``Turn`` per comparison.

    The assignment is counterbalanced: half of the comparisons are swapped, rounded up or down at random for odd counts.
    """
    swapped = (np.arange(len(indices)) + rng.integers(2)) % 2 == 1
    return [Turn(index, bool(side)) for index, side in zip(indices, rng.permutation(swapped), strict=True)]


def sample_frames(num_frames: int, num_wanted: int) -> list[int]:
    """Return evenly spaced frame indices, with a margin of half the spacing at each end of the clip.

    Raises:
        InvalidValueError: If the clip has fewer than ``num_wanted`` frames.

    >>> sample_frames(30, 3)
    [5, 15, 25]
    """
    if not 1 <= num_wanted <= num_frames:
        raise InvalidValueError(f'frames must be between 1 and {num_frames} (the clip length), got {num_wanted}.')
    return [int((index + 0.5) * num_frames / num_wanted) for index in range(num_wanted)]
