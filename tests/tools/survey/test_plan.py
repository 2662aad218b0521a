from collections import Counter

import pytest

from dlvr_plugin.tools.survey.make_study import sample_frames
from tests.tools.survey.helpers import plain_study

PAIRS, CLIPS = (('A', 'B'), ('C', 'D')), ('walk', 'city', 'foliage')


def test_trial_order_is_deterministic_for_given_seed():
    plans = [tuple(each.turns for each in plain_study(PAIRS, CLIPS, seed=seed).participants) for seed in (3, 3, 4)]
    assert plans[0] == plans[1] != plans[2]
    assert len(set(plans[0])) == len(plans[0])  # each participant gets a different order


def test_each_participant_sees_all_comparisons_counterbalanced():
    study = plain_study(PAIRS, CLIPS, checks=2)
    for participant in study.participants:
        shown = [turn.comparison for turn in participant.turns]
        assert sorted(shown) == list(range(len(study.comparisons)))
        trials = [turn for turn in participant.turns if study.comparisons[turn.comparison].kind == 'trial']
        assert sum(turn.swapped for turn in trials) == len(trials) / 2
    swapped = Counter(turn.comparison for each in study.participants for turn in each.turns if turn.swapped)
    assert all(5 <= swapped[index] <= 25 for index in range(len(study.comparisons)))  # out of 30 per comparison


def test_trials_are_distributed_evenly_across_participants():
    study = plain_study(PAIRS, CLIPS, participants=25, trials=7)
    counts = Counter(turn.comparison for each in study.participants for turn in each.turns)
    trials = [counts[index] for index, each in enumerate(study.comparisons) if each.kind == 'trial']
    assert sum(trials) == 25 * 7
    assert max(trials) - min(trials) <= 1
    for participant in study.participants:
        assert len({turn.comparison for turn in participant.turns}) == len(participant.turns) == 7 + 2


def test_attention_checks_can_appear_at_any_position():
    study = plain_study(PAIRS, CLIPS, participants=200)
    places = [
        index
        for each in study.participants
        for index, turn in enumerate(each.turns)
        if study.comparisons[turn.comparison].kind == 'bicubic'
    ]
    assert set(places) == set(range(len(study.comparisons)))


@pytest.mark.parametrize(
    ('num_frames', 'num_wanted', 'expected'), [(41, 3, [6, 20, 34]), (3, 3, [0, 1, 2]), (10, 1, [5]), (4, 2, [1, 3])]
)
def test_sampled_frames_are_evenly_spaced(num_frames, num_wanted, expected):
    assert sample_frames(num_frames, num_wanted) == expected
