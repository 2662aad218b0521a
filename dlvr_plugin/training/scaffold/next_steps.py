"""Lists the commands that lead from generated option files to a before-and-after comparison and a restored video."""

import re
from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.project_root import project_root
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.training.scaffold.dataset_sections import quoted_path


def list_commands(paths: Sequence[Path]) -> list[str]:
    """Return the commands for the written training files and their test file, which is the last of ``paths``."""
    start, test = read_file(paths[-2]).value['path'], read_file(paths[-1]).value
    data, root = test['datasets']['test'], Path() if project_root() == Path.cwd() else project_root()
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
        ('options', 'check', paths[0]),
        *(('train', '-opt', path) for path in paths[:-1]),
        ('test', '-opt', paths[-1]),
        ('test', '-opt', paths[-1], '--force_yml', *original),
        ('evaluate', '--gt', data['dataroot_gt'], '--results', *results, *flags),
        ('report', out),
        ('restore', 'VIDEO', '--model', root / test['path']['pretrain_network_g'], *imports),
    ]
    return [format_command('dlvr', *words) for words in commands]


def _as_yaml(path: str) -> str:
    """Quote a path only if necessary, because the shell needs a second level of quotes."""
    return path if re.fullmatch(r'[\w./-]+\.[a-z]+', path) else quoted_path(Path(path))
