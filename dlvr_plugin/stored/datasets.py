"""The datasets that earlier releases of ``dlvr data prepare`` have written or begun."""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import rename

CUT_DETECTION = '+aligned'
"""The end of a video's stamp, which names the way in which its scene cuts are found."""


def upgrade_description(content: dict[str, Any]) -> dict[str, Any]:
    """Return the content of a ``.prepare.json`` with the entries that its release implied."""
    degradation = content.get('degradation') or {}
    if options := (degradation.get('degradation') or {}).get('options'):
        options.setdefault('shake', None)
    implied: dict[str, Any] = {
        'any_script': False,  # up to 0.2, clip names were restricted to ASCII
        'stamped': False,  # up to 0.3, frames did not prove that the plugin wrote them
        'pixels': {},  # up to 0.5, there were no checksums
        'source_files': {},
        'ground_truth': {'path': content['source'], 'pixels': {}} if degradation else None,
    }
    return implied | content


def upgrade_journal(entries: Sequence[dict[str, Any]], description: Mapping[str, Any]) -> None:
    """Convert the journal of an unfinished dataset.

    Earlier stamps of videos lack ``CUT_DETECTION``. Such a video is kept if it is finished or is not split. Otherwise,
    its remaining scenes could get other numbers, so it keeps a stamp that is out of date, and starts over.
    """
    ended = {entry['stamp'] for entry in entries if 'key' not in entry}
    for entry in entries:
        is_earlier_video = ' ' in entry['stamp'] and not entry['stamp'].endswith(CUT_DETECTION)
        if is_earlier_video and (entry['stamp'] in ended or description.get('scene_threshold') == 0):
            entry['stamp'] += CUT_DETECTION
        for key, default in ({'pixels': ''} if 'key' in entry else {'num_short': 0, 'warning': ''}).items():
            entry.setdefault(key, default)


def hash_frame_list(root: Path, recorded: Collection[str]) -> dict[str, str] | None:
    """Return the hash of an LMDB's frame list, if an evaluation of 0.1 has ``recorded`` it in place of the frames."""
    return {'meta_info.txt': hash_file(root / 'meta_info.txt')} if list(recorded) == ['meta_info.txt'] else None


def upgrade_unfinished(target: Path, partial: Path) -> None:
    """Move a dataset that 0.1 has begun for ``target`` to the folder ``partial``, and remove its lock file."""
    former = target.with_name(f'.{target.stem}.partial{target.suffix}')
    if (former / '.prepare.json').is_file() and not partial.exists():
        rename(former, partial)
    remove_own(partial / '.lock')
