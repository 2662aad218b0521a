"""Lists the commands that lead from generated option files to a before-and-after comparison and a restored video."""

import os
import re
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

import basicsr

from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.project_root import project_root
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.tools.scaffold.dataset_sections import quoted_path
from dlvr_plugin.weights.model_zoo import MODELS


def uses_basicsr_scripts() -> bool:
    """Return True if BasicSR's scripts load the plugin, and write to the folder that the generated files expect."""
    root = Path(basicsr.__file__).resolve().parents[1]
    is_registered = '_dlvr_plugin_hook' in sys.modules and os.environ.get('DLVR_REGISTER') != '0'
    return is_registered and (root.name in ('site-packages', 'dist-packages') or root == Path.cwd())


def _entry_point(action: str) -> list[str]:
    """Return the start of the command for the action 'train' or 'test'."""
    if not uses_basicsr_scripts():
        return ['dlvr', action]
    is_active = Path(shutil.which('python') or '').parent == Path(sys.executable).parent
    return ['python' if is_active else sys.executable, '-m', f'basicsr.{action}']


def list_commands(paths: Sequence[Path]) -> list[str]:
    """Return the commands for the written training files and their test file, which is the last of ``paths``."""
    start, test = read_file(paths[-2]).value['path'], read_file(paths[-1]).value
    is_here = project_root() == Path.cwd() or (uses_basicsr_scripts() and not os.environ.get('DLVR_ROOT'))
    data, root = test['datasets']['test'], Path() if is_here else project_root()
    runs = {'before': f'{test["name"]}_before', 'after': test['name']}
    original = [f'name={runs["before"]}', f'path:param_key_g={start["param_key_g"] or "~"}']
    original.append(f'path:pretrain_network_g={_as_yaml(start["pretrain_network_g"])}')
    results = [f'{key}={root / "results" / run / "visualization" / data["name"]}' for key, run in runs.items()]
    clips = ['--clips', *data['clips']] if data['clips'] else []
    metrics = ['--metrics', 'lpips', 'dists', 'psnr', *({'tof'} & set(test['val']['metrics']))]
    out = root / 'results' / f'{data["name"]}_comparison'
    flags = [*clips, *metrics, '--match', 'order', '--missing', 'leave-out', '--out', out]
    imports = [word for name in test.get('imports', ()) for word in ('--import', name)]
    commands: list[Sequence[object]] = [
        ('dlvr', 'options', 'check', paths[0]),
        *((*_entry_point('train'), '-opt', path) for path in paths[:-1]),
        (*_entry_point('test'), '-opt', paths[-1]),
        (*_entry_point('test'), '-opt', paths[-1], '--force_yml', *original),
        ('dlvr', 'evaluate', '--gt', data['dataroot_gt'], '--results', *results, *flags),
        ('dlvr', 'report', out),
        ('dlvr', 'restore', 'VIDEO', '--model', root / test['path']['pretrain_network_g'], *imports),
    ]
    return [format_command(*words) for words in commands]


def _as_yaml(path: str) -> str:
    """Quote a path only if necessary, because the shell needs a second level of quotes."""
    return path if re.fullmatch(r'[\w./-]+\.[a-z]+', path) or path in MODELS else quoted_path(Path(path))
