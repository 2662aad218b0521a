"""Chooses the part of a run's folder name that stands for its case."""

import re
from collections import Counter
from collections.abc import Sequence

from dlvr_plugin.tools.scoring.journal import digest_of
from dlvr_plugin.tools.sweep.sweep_folder import Sweep

_LONGEST = 60


def choose_slugs(names: Sequence[str], recorded: Sweep | None = None) -> dict[str, str]:
    """Return a file name for each case name that is unique even on case-insensitive file systems.

    Colliding names get a hash. The cases of the ``recorded`` sweep keep their folders if others are added or removed.

    >>> choose_slugs(['w/o T', 'Ours+', 'Ours'])
    {'w/o T': 'w-o-T', 'Ours+': 'Ours-f8dee0f715', 'Ours': 'Ours'}
    """
    # 'debug' in a run's name would enable BasicSR's debug mode.
    plain = {name: re.sub(r'[^\w.]+', '-', name)[:_LONGEST].strip('-.').replace('debug', 'Debug') for name in names}
    known = (*recorded.before, *recorded.cases) if recorded else ()
    slugs = {case.name: case.slug for case in known if case.name in plain}
    retired = {run.name[len(recorded.name) + 1 :].rpartition('_')[0] for run in recorded.retired} if recorded else ()
    counts, taken = Counter(map(str.casefold, plain.values())), {'', *map(str.casefold, slugs.values())}
    for name, slug in plain.items():
        hashed = f'{slug}-{digest_of(name)[:10]}'.lstrip('-')
        is_free = slug.casefold() not in taken and (slug == name or counts[slug.casefold()] == 1 or slug in retired)
        taken.add(slugs.setdefault(name, slug if is_free and hashed not in retired else hashed).casefold())
    return slugs
