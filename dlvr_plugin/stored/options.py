"""The values in saved option files that name something that has moved."""

import os
from pathlib import Path


def upgrade_weights_path(path: str | Path) -> str:
    """Return the model name for the path that a bundled model had up to 0.11. Other values are not changed."""
    file = Path(str(path))
    is_former = file.parts[-4:-1] == ('dlvr_plugin', 'inference', 'bundled') and not os.path.lexists(file)
    return file.stem if is_former else str(path)
