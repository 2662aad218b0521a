"""Changes the plan of a job to smaller tiles after an out-of-memory error, preserving the finished segments."""

from dataclasses import replace

from dlvr_plugin.restoration.kept_frames import KeptFrames
from dlvr_plugin.restoration.restore_journal import Plan, RestoreJournal
from dlvr_plugin.restoration.tiles import ALIGNMENT

_SHRINK = 0.7  # of the side, which halves the area
_DEFAULT_OVERLAP = 32  # measuring the overlap would also need memory


def with_smaller_tiles(plan: Plan, journal: RestoreJournal, *, overlap: int | None) -> Plan | None:
    """Save and return a plan whose tiles have half the area, or return None if they cannot be smaller.

    The saved hidden states of a recurrent network belong to the old tiles. The recurrence therefore restarts at the
    first unfinished segment, as it does after a cut.

    Args:
        plan: The current plan.
        journal: The saved progress of the job.
        overlap: The overlap that the user chose, or None.
    """
    if overlap is None:
        overlap = plan.tile_overlap if plan.tile else _DEFAULT_OVERLAP
    side = int(_SHRINK * (plan.tile or max(plan.size))) // ALIGNMENT * ALIGNMENT
    if side < 2 * overlap + ALIGNMENT:
        return None
    scenes, segments, chain = set(plan.scenes), [], -1
    for segment in plan.segments:
        continues = plan.goes_on(segment.number)
        if not journal.is_done(segment):
            KeptFrames(journal).drop(segment)
            if continues and journal.is_done(plan.segments[segment.number - 1]):
                scenes.add(segment.start)
                continues = False
        chain += not continues
        segments.append(segment._replace(chain=chain))
    smaller = replace(plan, tile=side, tile_overlap=overlap, scenes=sorted(scenes), segments=segments)
    journal.write_plan(smaller)
    return smaller
