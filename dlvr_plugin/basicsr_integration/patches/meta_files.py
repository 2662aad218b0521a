"""Shadows ``open`` in BasicSR's dataset modules, which use it only for meta info files.

BasicSR splits each line at single spaces, so it fails on tabs, blank lines and byte order marks. Its REDS datasets also
need a list of clips, which its own LMDB script does not write.
"""

import io
import os
import re
import sys
from typing import Any

from dlvr_plugin.core.basicsr_api import source_of, without_comments
from dlvr_plugin.core.filesystem.regular_files import read_list
from dlvr_plugin.data.clips.clip_store import format_meta_line, read_meta_info

# Only these modules are patched, because modules added by a fork may read other kinds of text files.
_DATASETS = ('realesrgan', 'realesrgan_paired', 'reds', 'single_image', 'video_test', 'vimeo90k')


def install() -> None:
    """Patch the dataset modules that the installed BasicSR has."""
    for name in ('data_util', *(f'{each}_dataset' for each in _DATASETS)):
        if (module := sys.modules.get(f'basicsr.data.{name}')) is not None:
            vars(module)['open'] = _open_clip_list if name == 'reds_dataset' else _open_list


def _open_list(file: Any, mode: str = 'r', *args: Any, **kwargs: Any) -> Any:
    if mode != 'r':
        return open(file, mode, *args, **kwargs)
    return io.StringIO(''.join(f'{line}\n' for line in read_list(file).values()))


def _open_clip_list(file: Any, mode: str = 'r', *args: Any, **kwargs: Any) -> Any:
    lines = read_list(file).values() if mode == 'r' and os.path.isfile(file) else ()
    # A fork may use the columns after the frame count differently, so a list of clips is passed on unchanged.
    code = without_comments(source_of(sys.modules['basicsr.data.reds_dataset']))
    is_stock = re.search(r"frame_num, _\)? = line\.split\(' '\)", code)  # Python 3.10 adds the parenthesis
    pattern = r'[^\s"]+ \d+ \S+' + ('$' if is_stock else '')
    if mode != 'r' or (lines and all(re.match(pattern, line) for line in lines)):
        return _open_list(file, mode, *args, **kwargs)
    return io.StringIO(''.join(format_meta_line(clip, *info) for clip, info in read_meta_info(file).items()))
