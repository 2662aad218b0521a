from collections import Counter
from dataclasses import replace

import pytest

from dlvr_plugin.tools.survey.study import Rules
from dlvr_plugin.tools.survey.tally import count_answers, count_wins, exact_interval
from tests.tools.survey.helpers import plain_study, simulate

PAIRS, CLIPS = (('Ours', 'Base'),), ('walk', 'city', 'foliage', 'calendar')


def change(study, answers, kind, number, *, choice=None, **changes):
    """Modify the answers of the first ``number`` participants for comparisons of the given kind."""
    tokens = [each.token for each in study.participants[:number]]
    turns = {each.token: each.turns for each in study.participants}
    changed = []
    for each in answers:
        turn = turns[each.participant][each.turn]
        if each.participant in tokens and study.comparisons[turn.comparison].kind == kind:
            new = each.choice if choice is None else choice(turn)
            each = each._replace(choice=new, record={**each.record, **changes})
        changed.append(each)
    return changed


def test_vote_counts_match_answers():
    study = plain_study(PAIRS, CLIPS)
    answers = simulate(study, lambda comparison: float(comparison.clip in CLIPS[:2]), seed=0)
    group = count_answers(study, answers).groups[0]
    assert [group.count(clip) for clip in CLIPS] == [(90, 90), (90, 90), (0, 90), (0, 90)]
    assert group.count() == (180, 360)
    assert sorted(group.questions()) == [(0, 30)] * 6 + [(30, 0)] * 6


def test_excluded_answers_are_counted_by_reason():
    study = plain_study(PAIRS, CLIPS, rules=Rules(min_switches=2, min_seconds=2, max_failed_checks=0))
    answers = simulate(study, lambda _: 1.0, seed=0)
    answers = change(study, answers, 'trial', 3, switches=1)
    answers = change(study, answers, 'trial', 2, seconds=1.99)
    answers = change(study, answers, 'bicubic', 1, choice=lambda turn: 'a' if turn.swapped else 'b')
    tally = count_answers(study, answers)
    # 12 trials each: the first participant fails the check, the second is too quick, the third does not switch.
    assert tally.groups[0].excluded == Counter({'failed check': 12, 'too quick': 12, 'no switch': 12})
    assert tally.groups[0].count() == (27 * 12, 27 * 12)
    assert (tally.num_started, tally.num_finished, tally.num_failed) == (30, 30, 1)


def test_participant_is_kept_at_max_failed_checks():
    study = plain_study(PAIRS, CLIPS, rules=Rules(max_failed_checks=1))
    answers = simulate(study, lambda _: 1.0, seed=0)
    answers = change(study, answers, 'bicubic', 4, choice=lambda turn: 'a' if turn.swapped else 'b')
    assert count_answers(study, answers).num_failed == 0


def test_no_difference_answers_are_counted_separately():
    study = plain_study(PAIRS, CLIPS, allow_no_difference=True)
    answers = simulate(study, lambda _: 1.0, seed=0)
    answers = change(study, answers, 'trial', 2, choice=lambda _: 'none')
    tally = count_answers(study, answers)
    assert tally.groups[0].no_difference == Counter(dict.fromkeys(CLIPS, 6))
    assert tally.groups[0].count() == (28 * 12, 28 * 12)
    assert tally.num_failed == 0
    seen = change(study, answers, 'same', 5, choice=lambda _: 'b')
    assert count_answers(study, seen).num_failed == 5
    assert count_answers(study, seen).same == (0, 5)


def test_min_switches_is_ignored_in_side_by_side_mode():
    study = plain_study(PAIRS, CLIPS)
    study = replace(study, comparisons=tuple(replace(each, mode='side') for each in study.comparisons))
    tally = count_answers(study, simulate(study, lambda _: 1.0, seed=0, switches=0))
    assert not tally.groups[0].excluded
    assert tally.groups[0].mode == 'side'


def test_tally_includes_incomplete_sessions():
    study = plain_study(PAIRS, CLIPS, checks=0)
    answers = [each for each in simulate(study, lambda _: 1.0, seed=0) if each.turn < 5]
    tally = count_answers(study, answers)
    assert (tally.num_started, tally.num_finished, tally.groups[0].count()) == (30, 0, (150, 150))


def test_interval_widens_when_participants_disagree():
    study = plain_study(PAIRS, CLIPS, participants=40, checks=0)
    answers = simulate(study, lambda _: 0.5, seed=0)
    first = {each.token for each in study.participants[:20]}
    turns = {each.token: each.turns for each in study.participants}
    split = [
        each._replace(choice='a' if (each.participant in first) != turns[each.participant][each.turn].swapped else 'b')
        for each in answers
    ]
    group = count_answers(study, split).groups[0]
    exact, wider = exact_interval(*group.count()), group.rate().interval
    # Each half of the participants always prefers a different method, so the precision matches 40 coin flips.
    assert wider.high - wider.low == pytest.approx(2 * 1.96 * 0.5 / 40**0.5, rel=0.1)
    assert wider.high - wider.low > 3 * (exact.high - exact.low)


def test_count_wins_returns_one_matrix_per_connected_component():
    pairs = (('A', 'B'), ('C', 'D'), ('B', 'E'))
    study = plain_study(pairs, ('walk',), participants=10, checks=0)
    tally = count_answers(study, simulate(study, lambda each: float(each.pair != 2), seed=0))
    [(names, wins)] = count_wins(tally)
    assert names == ['A', 'B', 'E']  # C and D are compared only with each other
    assert wins.sum(0).tolist() == [[0, 30, 0], [0, 0, 0], [0, 30, 0]]
