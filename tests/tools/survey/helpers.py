"""Helpers that create a small evaluation of noise images, user studies based on it, and simulated answers."""

import hashlib
import random
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

from dlvr_plugin.tools.survey.answers import StoredAnswer
from dlvr_plugin.tools.survey.make_study import StudyOptions, draw_turns, make_study
from dlvr_plugin.tools.survey.study import Comparison, Participant, Rules, Stimulus, Study
from tests.tools.report import small_evaluations

METHODS = ('Secret-Alpha', 'Secret-Beta', 'Secret-Gamma')
CLIPS = ('secretwalk', 'secretcity')
SIZE, NUM_FRAMES = (48, 64), 6


def image_of(owner: int, clip: int, frame: int, size: tuple[int, int] = SIZE) -> np.ndarray:
    """Return an (h, w, 3) noise image that is unique to this frame. The ground truth has the last owner index."""
    return np.random.default_rng([owner, clip, frame]).integers(0, 256, (*size, 3), np.uint8)


def write_evaluation(root: Path, size: tuple[int, int] = SIZE) -> Path:
    """Write noise clips and a matching ``metrics.json``, and return the evaluation folder."""
    image = partial(image_of, size=size)
    return small_evaluations.write_evaluation(root, methods=METHODS, clips=CLIPS, num_frames=NUM_FRAMES, image_of=image)


PAIR = f'{METHODS[0]}:{METHODS[1]}'


def write_study(root: Path, **options: Any) -> tuple[Path, Study]:
    """Create a study from the small evaluation, and return its folder and the ``Study``."""
    evaluation = root / 'evaluation'
    if not evaluation.exists():
        write_evaluation(root)
    given = {'pairs': [PAIR], 'frames': 2, 'participants': 3, 'practice': 1, **options}
    folder = root / 'study'
    return folder, make_study(evaluation, folder, StudyOptions(**given))


def plain_study(
    pairs: tuple[tuple[str, str], ...],
    clips: tuple[str, ...],
    *,
    frames: int = 3,
    participants: int = 30,
    trials: int | None = None,
    checks: int = 1,
    seed: int = 0,
    rules: Rules | None = None,
    allow_no_difference: bool = False,
) -> Study:
    """Return an in-memory study without image files."""
    common = {'mode': 'toggle', 'first': 0, 'second': 1}
    comparisons = [
        Comparison(kind='trial', pair=pair, clip=clip, frame=frame, **common)
        for pair in range(len(pairs))
        for clip in clips
        for frame in range(frames)
    ]
    for kind in ('same', 'bicubic'):
        comparisons += [Comparison(kind=kind, pair=None, clip=clips[0], frame=0, **common)] * checks
    plans = draw_turns(comparisons, num_participants=participants, num_trials=trials, seed=seed)
    return Study(
        id='0' * 16,
        key='0' * 64,
        seed=seed,
        name='evaluation',
        picture='PNG',
        allow_no_difference=allow_no_difference,
        rules=rules or Rules(),
        pairs=pairs,
        stimuli=(Stimulus(size=SIZE, frame_rate=None, files=('0.png',)),) * 2,
        comparisons=tuple(comparisons),
        participants=tuple(Participant(token=f'token-{index}', turns=turns) for index, turns in enumerate(plans)),
        texts={},
    )


def record(**changes: Any) -> dict[str, Any]:
    """Return the metadata that the page records with an answer."""
    return {
        'seconds': 5.0,
        'switches': 3,
        'events': [[400, 'switch', 'key']],
        'means': 'key',
        'screen': {'width': 1280, 'height': 800, 'window_width': 1280, 'window_height': 700, 'pixel_ratio': 1},
        'view': {'scale': 1, 'x': 0.5, 'y': 0.5},
        'language': 'en',
        **changes,
    }


def simulate(study: Study, probability: Callable[[Comparison], float], seed: int, **changes: Any) -> list[StoredAnswer]:
    """Simulate participants who pass all attention checks and prefer the first method with a given probability."""
    rng = random.Random(seed)
    answers = []
    for participant in study.participants:
        for index, turn in enumerate(participant.turns):
            comparison = study.comparisons[turn.comparison]
            is_first = comparison.pair is None or rng.random() < probability(comparison)
            choice = 'a' if is_first != turn.swapped else 'b'
            if comparison.kind == 'same' and study.allow_no_difference:
                choice = 'none'
            answers.append(StoredAnswer(participant.token, index, choice, 0.0, record(**changes)))
    return answers


def body_of(study: Study, token: str, turn: int, choice: str = 'a', **changes: Any) -> dict[str, Any]:
    """Return the request body that the page sends for an answer."""
    submission = hashlib.sha256(f'{token}/{turn}/{choice}'.encode()).hexdigest()[:32]
    return {
        'turn': study.turn_id(token, turn),
        'submission': submission,
        'choice': choice,
        **record(),
        **changes,
    }


def names_in(content: bytes, study: Study) -> list[str]:
    """Return the strings in ``content`` that must be hidden from participants, such as method names and the key."""
    secrets = {name for pair in study.pairs for name in pair} | {each.clip for each in study.comparisons}
    secrets |= {study.key, 'bicubic', 'swapped', study.name}
    return [secret for secret in secrets if secret.encode() in content]
