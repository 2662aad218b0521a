"""The datasets that earlier releases of ``dlvr data prepare`` have written or begun."""

from pathlib import Path

from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import rename


def upgrade_unfinished(target: Path, partial: Path) -> None:
    """Move a dataset that 0.1 has begun for ``target`` to the folder ``partial``, and remove its lock file."""
    former = target.with_name(f'.{target.stem}.partial{target.suffix}')
    if (former / '.prepare.json').is_file() and not partial.exists():
        rename(former, partial)
    remove_own(partial / '.lock')
