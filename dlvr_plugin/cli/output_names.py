"""Warnings about output paths whose extension promises a format that the command does not write."""

import argparse
import os
from pathlib import Path

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.data.clips.clip_folders import IMAGE_SUFFIXES

_MEDIA = (*IMAGE_SUFFIXES, *VIDEO_SUFFIXES)
_FILE_TYPES = (  # other endings, as in lr0.1, are an ordinary part of a folder name
    *_MEDIA,
    *('.csv', '.tsv', '.xls', '.xlsx', '.json', '.yml', '.yaml', '.xml', '.txt', '.md', '.tex', '.htm', '.html'),
    *('.pdf', '.svg', '.eps', '.gif', '.docx', '.pptx', '.zip', '.tar', '.gz', '.tgz', '.7z'),
    *('.lmdb', '.mdb', '.db', '.h5', '.hdf5', '.npy', '.npz', '.mat', '.pkl', '.pt', '.pth', '.parquet', '.tfrecord'),
)
# By command: the output arguments, their format, and the extensions that the command honors or rejects itself.
_OUTPUTS: dict[str, tuple[str, str, tuple[str, ...]]] = {
    'data.check': ('fix', 'plain text', ('.txt',)),
    'data.prepare': ('target lq_target', 'a folder of PNG frames', ('.lmdb',)),
    'evaluate': ('out', 'a folder of tables', ()),
    'options.new': ('folder', 'a folder of option files', ()),
    'options.schema': ('out', 'JSON', ('.json',)),
    'options.table': ('out', 'Markdown', ('.md', '.txt')),
    'report': ('out', 'a folder with index.html', ()),
    'restore': ('out', 'a folder', (*_MEDIA, *map(str.upper, _MEDIA), '.pdf', '.zip', '.lmdb')),
    'survey.make': ('out', 'a folder', ()),
    'survey.table': ('out', 'a folder of tables', ()),
    'sweep.curves': ('out', 'a folder of PNG and PDF figures', ()),
    'sweep.report': ('out', 'a folder with index.html', ()),
    'sweep.table': ('out', 'a folder of tables', ()),
}


def check_output_names(args: argparse.Namespace) -> None:
    """Warn if an output of a command with a fixed format has the extension of another format."""
    names, kind, suffixes = _OUTPUTS.get(args.module.removeprefix('dlvr_plugin.cli.'), ('', '', ()))
    for name in names.split():
        path = Path(getattr(args, name) or '')
        if path.suffix not in suffixes and path.suffix.lower() in _FILE_TYPES and not os.path.isdir(path):
            warn_about_format(path, kind)


def warn_about_format(path: Path, kind: str) -> None:
    """Warn that an output is written in the format ``kind``, regardless of its name."""
    LOG.warning(f'{path} is written as {kind}, which does not match its extension. Other programs may not open it.')
