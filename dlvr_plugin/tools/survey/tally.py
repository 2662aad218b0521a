"""Applies the exclusion rules of a user study, counts the votes, and computes their statistics."""

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

import numpy as np
from scipy import optimize, stats
from scipy.sparse.csgraph import connected_components

from dlvr_plugin.tools.scoring.intervals import LEVEL, half_width, standard_error
from dlvr_plugin.tools.survey.answers import StoredAnswer
from dlvr_plugin.tools.survey.study import Comparison, Mode, Study, Turn

Reason = Literal['failed check', 'too quick', 'no switch']
"""Reason for excluding an answer. If several reasons apply, only the first is counted."""


class Interval(NamedTuple):
    """Lower and upper bounds of a confidence interval."""

    low: float
    high: float


def exact_interval(num_for: int, num_answers: int) -> Interval:
    """Return the exact (Clopper-Pearson) confidence interval for the proportion ``num_for / num_answers``.

    The coverage is at least ``LEVEL`` for any true proportion and sample size. With no answers, the interval is (0, 1).

    Source: Clopper and Pearson, The use of confidence or fiducial limits illustrated in the case of the binomial, 1934.

    >>> [round(bound, 4) for bound in exact_interval(0, 10)]
    [0.0, 0.3085]
    """
    if num_answers == 0:
        return Interval(0.0, 1.0)
    found = stats.binomtest(num_for, num_answers).proportion_ci(confidence_level=LEVEL, method='exact')
    return Interval(float(found.low), float(found.high))


def binomial_p_value(num_for: int, num_answers: int) -> float:
    """Return the two-sided binomial p-value for the null hypothesis that neither method is preferred.

    >>> binomial_p_value(8, 10)
    0.109375
    """
    return float(stats.binomtest(num_for, num_answers).pvalue) if num_answers else 1.0


class Rate(NamedTuple):
    """The uncertainty of a rate, and the p-value for the null hypothesis that it is 0.5."""

    interval: Interval
    p_value: float


def estimate_rate(answers: Iterable[tuple[str, bool]]) -> Rate:
    """Return the uncertainty of the fraction of true answers, which are given with their participants.

    The exact statistics are too confident if participants have different tastes, and Student's statistics over the
    participants are too confident if they happen to agree. The result is the more cautious of the two.
    """
    counts = _count(answers)
    num_for, totals = sum(first for first, _ in counts), np.array([sum(each) for each in counts], int)
    (low, high), p_value = exact_interval(num_for, int(totals.sum())), binomial_p_value(num_for, int(totals.sum()))
    is_repeated = 1 < len(totals) < totals.sum()
    if is_repeated and (error := standard_error(np.array(counts)[:, 0] / totals, totals)):
        rate, degrees = num_for / int(totals.sum()), len(totals) - 1
        half = half_width(error, degrees)
        low, high = min(low, max(rate - half, 0.0)), max(high, min(rate + half, 1.0))
        p_value = max(p_value, float(2 * stats.t.sf(abs(rate - 0.5) / error, degrees)))
    return Rate(Interval(low, high), p_value)


def _count(answers: Iterable[tuple[object, bool]]) -> list[tuple[int, int]]:
    """Return the numbers of true and of false answers for each key."""
    counts: dict[object, Counter[bool]] = {}
    for key, answer in answers:
        counts.setdefault(key, Counter())[answer] += 1
    return [(count[True], count[False]) for count in counts.values()]


def answers_needed(target: float) -> int:
    """Return the minimum sample size for which the Clopper-Pearson interval has a half-width of at most ``target``.

    This assumes a proportion of 0.5, where the interval is widest.

    >>> answers_needed(0.1)
    104
    """
    low, high = 1, 2
    while widest_half(high) > target:
        low, high = high, 2 * high
    # The width decreases with the count, apart from small steps between odd and even counts.
    return bisect_left(range(high), True, lo=low, key=lambda count: widest_half(count) <= target)


def widest_half(num_answers: int) -> float:
    """Return the worst-case half-width of the Clopper-Pearson interval for a sample size of ``num_answers``.

    The interval is widest at a proportion of 0.5.
    """
    bounds = exact_interval(num_answers // 2, num_answers)
    return (bounds.high - bounds.low) / 2


class Agreement(NamedTuple):
    """Inter-rater agreement between participants."""

    observed: float  # fraction of answer pairs for the same question that agree
    kappa: float | None  # Fleiss' kappa: 0 for chance agreement, 1 for perfect agreement, None if undefined


def agreement(counts: Sequence[Sequence[int]]) -> Agreement | None:
    """Compute the observed inter-rater agreement and Fleiss' kappa.

    ``counts[i][j]`` is the number of participants who chose option j for question i. Questions with fewer than two
    answers are skipped, and the remaining questions are weighted equally. Returns None if all questions are skipped.

    Source: Fleiss, Measuring nominal scale agreement among many raters, 1971.
    """
    table = np.array([row for row in counts if sum(row) >= 2], float)
    if not len(table):
        return None
    totals = table.sum(1)
    observed = float(((table**2).sum(1) - totals).dot(1 / (totals * (totals - 1))) / len(table))
    by_chance = float(((table.sum(0) / table.sum()) ** 2).sum())
    kappa = None if math.isclose(by_chance, 1) else (observed - by_chance) / (1 - by_chance)
    return Agreement(observed, kappa)


class Score(NamedTuple):
    """A method's Bradley-Terry score and its confidence interval. Scores use a natural log scale and have mean 0."""

    score: float
    interval: Interval


def bradley_terry(wins: np.ndarray) -> list[Score] | None:
    """Fit Bradley-Terry scores to an (M, M) matrix in which ``wins[i, j]`` counts the votes for method i over method j.

    Return None if the scores are undetermined, which happens if a method or a group of methods never won or never lost
    against the rest. The confidence intervals are derived from the observed Fisher information. If ``wins`` has one
    matrix per participant (P, M, M), they are at least as wide as Student's intervals over the participants.

    Source: Bradley and Terry, Rank analysis of incomplete block designs, 1952.
    """
    by_participant = wins.reshape(-1, *wins.shape[-2:])
    wins = by_participant.sum(0)
    num_strong, _ = connected_components(wins > 0, directed=True, connection='strong')
    if num_strong > 1:
        return None
    scores = _most_likely(wins)
    probability = 1 / (1 + np.exp(scores[None] - scores[:, None]))
    weight = (wins + wins.T) * probability * probability.T
    information = np.diag(weight.sum(1)) - weight
    # Scores are defined only up to a constant. The pseudo-inverse gives the covariance of the zero-mean scores.
    covariance = np.linalg.pinv(information)
    half_widths = float(stats.norm.ppf((1 + LEVEL) / 2)) * np.sqrt(np.diag(covariance))
    if (count := len(by_participant)) > 1:
        surplus = (by_participant - (by_participant + by_participant.swapaxes(1, 2)) * probability).sum(2)  # (P, M)
        influences = count * surplus @ covariance  # how the scores would move if all answered like one participant
        half_widths = np.maximum(half_widths, [half_width(standard_error(each), count - 1) for each in influences.T])
    return [
        Score(float(score), Interval(float(score - each), float(score + each)))
        for score, each in zip(scores, half_widths, strict=True)
    ]


def _most_likely(wins: np.ndarray) -> np.ndarray:
    """Return the maximum likelihood Bradley-Terry scores as a zero-mean array of shape (M,)."""

    def loss(scores: np.ndarray) -> tuple[float, np.ndarray]:
        difference = scores[:, None] - scores[None]
        # logaddexp computes log(1 + exp(-d)) without overflow. The derivative is -1 / (1 + exp(d)).
        unexplained = wins / (1 + np.exp(difference))
        return float((wins * np.logaddexp(0, -difference)).sum()), unexplained.sum(0) - unexplained.sum(1)

    found = optimize.minimize(loss, np.zeros(len(wins)), jac=True, method='BFGS', options={'gtol': 1e-8 * wins.sum()})
    return found.x - found.x.mean()


class Vote(NamedTuple):
    """A valid answer to a pairwise comparison, recording which method was preferred and whether it was shown as A."""

    participant: str
    comparison: int
    prefers_first: bool
    chose_a: bool


@dataclass
class Group:
    """The answers for one pair of methods in one presentation mode.

    Attributes:
        clips: Clip names, in study order.
        votes: The valid votes.
        no_difference: Number of "no difference" answers per clip. They count neither as votes nor as exclusions.
        excluded: Number of excluded answers per reason.
    """

    pair: tuple[str, str]
    mode: Mode
    clips: tuple[str, ...]
    votes: list[tuple[str, Vote]] = field(default_factory=list)  # (clip name, vote)
    no_difference: Counter[str] = field(default_factory=Counter)
    excluded: Counter[Reason] = field(default_factory=Counter)

    def count(self, clip: str | None = None) -> tuple[int, int]:
        """Return ``(votes for the first method, total votes)`` for ``clip``, or for all clips if ``clip`` is None."""
        counted = [vote.prefers_first for name, vote in self.votes if clip in (None, name)]
        return sum(counted), len(counted)

    def questions(self) -> list[tuple[int, int]]:
        """Return the vote counts of the two methods as one ``(first, second)`` tuple per comparison."""
        return _count((vote.comparison, vote.prefers_first) for _, vote in self.votes)

    def rate(self, clip: str | None = None) -> Rate:
        """Return the uncertainty of the first method's preference rate on ``clip``, or on all clips if it is None."""
        return estimate_rate(
            (vote.participant, vote.prefers_first) for name, vote in self.votes if clip in (None, name)
        )


@dataclass(frozen=True)
class Tally:
    """Aggregated results of a user study."""

    groups: tuple[Group, ...]  # one per pair and mode
    num_started: int  # participants who gave at least one answer
    num_finished: int  # participants who answered every turn
    num_failed: int  # participants who failed more attention checks than the rules allow
    same: tuple[int, int]  # identical-image checks: number of A answers, and number of A or B answers


def count_answers(study: Study, answers: Sequence[StoredAnswer]) -> Tally:
    """Apply the study's exclusion rules and count the remaining answers."""
    groups: dict[tuple[int, Mode], Group] = {}
    for comparison in study.comparisons:
        if comparison.pair is not None:
            key = (comparison.pair, comparison.mode)
            group = groups.setdefault(key, Group(study.pairs[comparison.pair], comparison.mode, ()))
            if comparison.clip not in group.clips:
                group.clips = (*group.clips, comparison.clip)
    turns = {each.token: each.turns for each in study.participants}
    rejected = _find_rejected(study, answers)
    same: Counter[str] = Counter()
    for answer, comparison, turn in _resolve(study, answers):
        if comparison.kind == 'same':
            same[answer.choice] += 1
        if comparison.pair is None:
            continue
        group = groups[comparison.pair, comparison.mode]
        if reason := _why_excluded(study, answer, comparison, rejected):
            group.excluded[reason] += 1
        elif answer.choice == 'none':
            group.no_difference[comparison.clip] += 1
        else:
            vote = Vote(answer.participant, turn.comparison, _prefers_first(answer, turn), answer.choice == 'a')
            group.votes.append((comparison.clip, vote))
    num_answers = Counter(answer.participant for answer in answers)
    return Tally(
        groups=tuple(groups.values()),
        num_started=len(num_answers),
        num_finished=sum(count == len(turns[token]) for token, count in num_answers.items()),
        num_failed=len(rejected),
        same=(same['a'], same['a'] + same['b']),
    )


def list_exclusions(study: Study, answers: Sequence[StoredAnswer]) -> list[Reason | None]:
    """Return the reason for excluding each answer. It is None for valid answers, checks and practice trials."""
    rejected = _find_rejected(study, answers)
    return [
        None if comparison.pair is None else _why_excluded(study, answer, comparison, rejected)
        for answer, comparison, _ in _resolve(study, answers)
    ]


def _find_rejected(study: Study, answers: Sequence[StoredAnswer]) -> set[str]:
    failed = Counter(
        answer.participant
        for answer, comparison, turn in _resolve(study, answers)
        if expected_choice(study, comparison, turn) not in (None, answer.choice)
    )
    return {token for token, count in failed.items() if count > study.rules.max_failed_checks}


def _resolve(study: Study, answers: Sequence[StoredAnswer]) -> Iterator[tuple[StoredAnswer, Comparison, Turn]]:
    turns = {each.token: each.turns for each in study.participants}
    for answer in answers:
        turn = turns[answer.participant][answer.turn]
        yield answer, study.comparisons[turn.comparison], turn


def _prefers_first(answer: StoredAnswer, turn: Turn) -> bool:
    return (answer.choice == 'b') == turn.swapped


def expected_choice(study: Study, comparison: Comparison, turn: Turn) -> str | None:
    """Return the answer that passes an attention check, or None if every answer is accepted.

    There are two types of attention checks:

    - ``bicubic``: An image is shown with a copy degraded by downscaling and bicubic upscaling. The participant must
      choose the original.
    - ``same``: Two identical images are shown. The participant must answer 'no difference', if the study allows it.
    """
    if comparison.kind == 'bicubic':
        return 'b' if turn.swapped else 'a'
    return 'none' if comparison.kind == 'same' and study.allow_no_difference else None


def _why_excluded(study: Study, answer: StoredAnswer, comparison: Comparison, rejected: set[str]) -> Reason | None:
    if answer.participant in rejected:
        return 'failed check'
    if answer.record['seconds'] < study.rules.min_seconds:
        return 'too quick'
    if comparison.mode == 'toggle' and answer.record['switches'] < study.rules.min_switches:
        return 'no switch'
    return None


def count_wins(tally: Tally) -> list[tuple[list[str], np.ndarray]]:
    """Return the method names and the participants' win matrices for each connected group of three or more methods.

    Two methods are connected if they were compared directly or through a chain of other methods.
    """
    components: list[set[str]] = []
    for group in tally.groups:
        joined = [each for each in components if each & set(group.pair)]
        components = [each for each in components if each not in joined] + [set(group.pair).union(*joined)]
    order = list(dict.fromkeys(name for group in tally.groups for name in group.pair))
    found = []
    for component in components:
        names = [name for name in order if name in component]
        if len(names) < 3:
            continue
        wins: dict[str, np.ndarray] = {}
        for group in tally.groups:
            for _, vote in group.votes if group.pair[0] in component else ():
                winner, loser = map(names.index, group.pair if vote.prefers_first else group.pair[::-1])
                wins.setdefault(vote.participant, np.zeros((len(names), len(names)), int))[winner, loser] += 1
        found.append((names, np.array([*wins.values()], int).reshape(-1, len(names), len(names))))
    return found
