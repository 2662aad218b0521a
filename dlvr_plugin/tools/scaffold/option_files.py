"""Generates starter option files for a custom dataset, and lists the commands that run them."""

import math
import os
import re
import shutil
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path
from string import Template

import basicsr

from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.program import project_root
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.tools.scaffold.dataset_sections import VALIDATION_FRAMES, Clips, quoted_path, values_of_clips
from dlvr_plugin.weights.model_zoo import MODELS

_TEMPLATES = files('dlvr_plugin.tools.scaffold') / 'templates'
FILES = ('1_pretrain.yml', '2_discriminative_space.yml', '3_test.yml')
_SHORT_RUN = 700  # generator steps; a shorter run is still improving at its end, so its rate does not decay to 0
_EDVR = Template("""\
network_g:  # $network
  type: EDVR
  num_in_ch: 3
  num_out_ch: 3
  num_feat: $num_feat
  num_frame: 5
  deformable_groups: $deformable_groups
  num_extract_block: $num_extract_block
  num_reconstruct_block: $num_reconstruct_block
  hr_in: $hr_in  # true if the scale is 1
  with_predeblur: $hr_in
  with_tsa: false
""")
_RRN = Template("""\
network_g:  # a recurrent network, because EDVR supports only the scales 1 and 4
  type: RRN
  num_feat: $num_feat
  num_block: $num_reconstruct_block
  upscale: $scale
""")
_COMPACT = Template("""\
network_g:  # the compact single-image network of Real-ESRGAN
  type: SRVGGNetCompact
  num_feat: $num_feat
  num_conv: $num_conv
  upscale: $scale
""")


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


@dataclass(frozen=True)
class Size:
    """The generator size and training schedule for generated option files.

    Attributes:
        network: A description of the network, for a comment in the files.
        num_feat: Number of feature channels.
        num_extract_block: Number of residual blocks before frame alignment.
        num_reconstruct_block: Number of residual blocks after frame alignment.
        batch_size: Batch size per GPU.
        pretrain_iters: Number of pretraining iterations with a pixel loss. The second stage uses half as many.
        precision: The ``amp`` line of the ``train`` section, or an empty string.
        time: The estimated duration, for a comment in the files.
        lr: Learning rate for pretraining the generator.
        ema_decay: Decay of the generator's EMA weights.
        space_lr: Learning rate of both networks during discriminative-space training.
        validations: Number of validation runs during pretraining.
        num_gpu: The value of ``num_gpu`` in the training files.
        val_frames: Maximum number of validation frames per clip.
    """

    network: str = 'EDVR-M'
    num_feat: int = 64
    num_extract_block: int = 5
    num_reconstruct_block: int = 10
    batch_size: int = 4
    pretrain_iters: int = 100_000
    precision: str = ''
    time: str = ''
    lr: str = '2e-4'
    ema_decay: str = '0.999'
    space_lr: str = '1e-5'
    validations: int = 20
    num_gpu: str = 'auto'
    val_frames: int = VALIDATION_FRAMES

    def values(self) -> dict[str, str]:
        """Return the values to substitute into the templates."""
        others = {
            'deformable_groups': self.num_feat // 8,
            'num_conv': self.num_extract_block + self.num_reconstruct_block + 1,
            'space_iters': self.pretrain_iters // 2,
            'alone_iters': self.pretrain_iters // 5,
            'save_every': max(self.pretrain_iters // 20, 1),
            'print_freq': min(max(self.pretrain_iters // 20, 1), 100),
            'val_freq': max(self.pretrain_iters // self.validations, 1),
        }
        return {name: str(value) for name, value in {**vars(self), **others}.items()}


def make_texts(clips: Clips, scale: int, size: Size = Size()) -> dict[Path, str]:
    """Generate three commented option files: pretraining, fine-tuning with the learned loss, and testing.

    ``scale`` is from 1 to 4. ``clips.method`` selects the second file.

    Returns:
        A mapping from path to file contents, in the order in which the files are run.

    Raises:
        InvalidValueError: The name or the degradation is invalid.
        DataError: The clips are missing or unusable.
    """
    folder, name, method = clips.folder, clips.name, clips.method
    has_images = ClipStore(clips.gt).has_single_images
    if has_images:
        network, model, frames, test_frames = _COMPACT, 'SRModel', 1, 1
    elif scale in (1, 4):
        network, model, frames, test_frames = _EDVR, 'EDVRModel', 5, 5
    else:
        network, model, frames, test_frames = _RRN, 'VideoRecurrentModel', 7, -1
    second = '2_learned_loss.yml' if method == 'learned-loss' else FILES[1]
    step = math.lcm(16, scale)
    values = {
        **values_of_clips(
            clips, scale, step=step, smallest=max(step, 32), num_frame=frames, val_frames=size.val_frames
        ),
        **size.values(),
        'hr_in': str(scale == 1).lower(),
        'host_model': model,
        'num_frame': str(frames),
        'gt_frames': 'all' if network is _RRN else 'middle',
        'test_frames': str(test_frames),
        'padding': 'reflection_circle' if network is _EDVR and scale == 4 else 'replicate',
        'imports': '',
        'average': '  param_key_g: params_ema\n' * (method == 'learned-loss' or has_images),
        'trained': f'{name}_{Path(second).stem}',
        'test': '3_test',
    }
    values['network_g'] = network.substitute(values)
    texts = {folder / file: fill_in(file, values) for file in (FILES[0], FILES[2])}
    pretrained = f'experiments/{name}_1_pretrain/models/net_g_latest.pth'
    start = {'weights': pretrained, 'param_key': 'params_ema', 'together': values['space_iters']}
    if method == 'learned-loss':
        texts[folder / second] = fill_in_learned_loss(second, values | start)
    elif has_images:
        texts[folder / second] = fill_in_for_images(second, values | start)
    else:
        texts[folder / second] = fill_in(second, values)
    return dict(sorted(texts.items()))


def fill_in_for_images(file: str, values: Mapping[str, str]) -> str:
    """Return the text of an option file that fine-tunes a network on single images if no method was chosen."""
    samples = {'num_frame': '1', 'test_frames': '1', 'gt_frames': 'middle'}
    run = {'host_model': 'SRModel', 'schedule': ''}
    return fill_in_learned_loss(file, {'val_freq': values['save_every'], 'batch_size': '4', **values, **samples, **run})


def fill_in_learned_loss(file: str, values: Mapping[str, str]) -> str:
    """Return the text of an option file that fine-tunes a network with ``LearnedPerceptualLoss``."""
    warmup = min(int(values['together']) // 10, 20)
    offsets = '  dcn_lr_mul: 0.25  # keeps the offsets of the deformable convolutions stable\n'
    defaults = {
        'step': Path(file).stem,
        'recipe': '',
        'frozen': '',
        'tuning_lr': '1e-4',
        'schedule': f'  warmup_iter: {warmup}\n' + offsets * (values['host_model'] == 'EDVRModel'),
        'skipped': '  skip_frames: 2  # at each end of a clip, as in the paper\n' * (values['skip_frames'] != '0'),
    }
    return fill_in('learned_loss.yml', {**defaults, **values})


def fill_in(template: str, values: Mapping[str, str]) -> str:
    """Return the contents of a template with the values substituted."""
    if 'together' in values:  # the number of generator steps in fine-tuning
        schedule = _fit_schedule(int(values['together']) or 1, float(values.get('tuning_lr', 1e-4)))
        values = {'num_gpu': 'auto', 'precision': '', **values, **schedule}
    start = 'python -m basicsr.' if uses_basicsr_scripts() else 'dlvr '
    return Template((_TEMPLATES / template).read_text('utf-8')).substitute(values, start=start)


def _fit_schedule(steps: int, lr: float) -> dict[str, str]:
    """Return the template variables that depend on the number of generator steps."""
    return {
        'final_lr': f'{lr / 10:g}' if steps < _SHORT_RUN else '1e-6',
        'print_freq': str(min(max(steps // 50 * 10, 10), 100)),
    }


def check_new(texts: Mapping[Path, str]) -> None:
    """Raise FileExistsError if any of the output paths already exists."""
    for path in texts:
        if os.path.lexists(path):
            raise FileExistsError(f'{path} already exists. Choose a different output folder.')


def write_texts(texts: Mapping[Path, str]) -> list[Path]:
    """Write the option files and return their paths. If one already exists, raise FileExistsError and write nothing."""
    check_new(texts)
    for path, text in texts.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, text.encode())
    return list(texts)
