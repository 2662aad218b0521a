"""Option files to start from: pretraining, the discriminative space and a test, for clips of one's own."""

import json
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path
from string import Template

from dlvr_plugin.clips.clip_store import ClipStore
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.files import write_atomic
from dlvr_plugin.core.names import nearest

_TEMPLATES = files('dlvr_plugin.training') / 'templates'
FILES = ('1_pretrain.yml', '2_discriminative_space.yml', '3_test.yml')
_LARGEST_CROP = 128  # the paper's
_STEP = 16  # of sizes of ground truth that EDVR takes, with scale 4 as with scale 1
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
  hr_in: $hr_in  # true where the scale is 1
  with_predeblur: $hr_in
  with_tsa: false
""")


@dataclass(frozen=True)
class Size:
    """How large a generator is, and how long it learns.

    Attributes:
        network: What the files call it.
        num_feat: Its features.
        num_extract_block: Blocks before the frames are aligned.
        num_reconstruct_block: Blocks after that.
        batch_size: Samples of a batch.
        pretrain_iters: Iterations with a pixel loss. Half as many follow in the discriminative space.
        precision: A line of the section ``train``, or nothing.
        time: What the file says of the number of iterations.
        lr: Of the generator while it is pretrained.
        ema_decay: Of its average.
        space_lr: Of both networks in the discriminative space.
        validations: How often it validates while it is pretrained.
        num_gpu: The value of ``num_gpu`` in the training files.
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

    def values(self) -> dict[str, str]:
        """Return the values of the templates."""
        others = {
            'deformable_groups': self.num_feat // 8,
            'space_iters': self.pretrain_iters // 2,
            'alone_iters': self.pretrain_iters // 5,
            'save_every': max(self.pretrain_iters // 20, 1),
            'print_freq': min(max(self.pretrain_iters // 20, 1), 100),
            'val_freq': max(self.pretrain_iters // self.validations, 1),
        }
        return {name: str(value) for name, value in {**vars(self), **others}.items()}


@dataclass(frozen=True)
class Clips:
    """What option files are for.

    Attributes:
        folder: Where they are written; it is made.
        name: What the names of their runs begin with.
        gt: Ground truth, a folder of clip folders or an LMDB.
        lq: Low-quality frames of the same names, stored likewise; None for what ``dlvr data prepare`` makes beside
            ``gt`` or, where that is not there, for frames that are made while training.
        val_clips: Clips kept for validation; by default the last one.
    """

    folder: Path
    name: str
    gt: Path
    lq: Path | None = None
    val_clips: Sequence[str] = ()


def make_texts(
    folder: Path,
    gt: Path,
    lq: Path | None = None,
    *,
    name: str,
    scale: int = 4,
    val_clips: Sequence[str] = (),
    size: Size = Size(),
) -> dict[Path, str]:
    """Return a trio of commented option files.

    Args:
        folder: As for ``Clips``.
        gt: The same.
        lq: The same.
        name: The same.
        scale: Factor between the two, 4, or 1 for deblurring.
        val_clips: As for ``Clips``.
        size: How large the generator is, and how long it learns.

    Returns:
        The texts of the option files, in the order of the steps.

    Raises:
        InvalidValueError: A name that cannot be one. DataError: clips that cannot be used, or clips that are not there.
    """
    values = {
        **values_of_clips(Clips(folder, name, gt, lq, val_clips), scale),
        **size.values(),
        'hr_in': str(scale == 1).lower(),
        'host_model': 'EDVRModel',
        'test_frames': '5',
        'padding': 'replicate' if scale == 1 else 'reflection_circle',
        'imports': '',
        'average': '',
        'trained': f'{name}_2_discriminative_space',
        'test': '3_test',
    }
    values['network_g'] = _EDVR.substitute(values)
    return {folder / file: fill_in(file, values) for file in FILES}


def fill_in(template: str, values: Mapping[str, str]) -> str:
    """Return the text of a template."""
    return Template((_TEMPLATES / template).read_text('utf-8')).substitute(values)


def values_of_clips(clips: Clips, scale: int, *, step: int = _STEP, smallest: int = 2 * _STEP) -> dict[str, str]:
    """Return what templates say of the runs and their data.

    Args:
        clips: The data.
        scale: Factor between the sizes.
        step: What the side of a crop is a multiple of.
        smallest: The smallest crop.

    Raises:
        InvalidValueError: A name that cannot be one. DataError: clips that cannot be used, or that are not there.
    """
    name, gt, folder = clips.name, clips.gt, clips.folder
    if not re.fullmatch(r'\w[\w.-]*', name):
        raise InvalidValueError(f'The name {name!r} is that of a folder: use letters, digits, dots, - and _.')
    store, lq = ClipStore(gt), clips.lq or _find_lq(gt, scale)
    if lq is not None and ClipStore(lq).is_lmdb != store.is_lmdb:
        raise DataError(f'{gt} and {lq}: one is an LMDB, one a folder. Store both alike by dlvr data prepare.')
    chosen = _choose(store, clips.val_clips)
    shortest = min(min(store.read(clip, 0).shape[:2]) for clip in store.clips.values())
    crop = min(shortest, max(_LARGEST_CROP, smallest)) // step * step
    if crop < smallest:
        raise DataError(f'Frames must have sides of {smallest} pixels and more, the smallest has {shortest}.')
    return {
        'folder': folder.as_posix(),
        'name': name,
        'scale': str(scale),
        'gt': json.dumps(gt.as_posix()),  # in quotes, whatever is in it
        'lq': '~' if lq is None else json.dumps(lq.as_posix()),
        'io_backend': 'lmdb' if store.is_lmdb else 'disk',
        'val_clips': json.dumps(chosen if len(store.clips) > len(chosen) else []),
        'chosen': json.dumps(chosen),
        'gt_size': str(crop),
        'random_shift': str(max(min(crop - 2 * _STEP, 16), 0)),  # T needs 32 pixels
    }


def check_new(texts: Mapping[Path, str]) -> None:
    """Demand files that are not there.

    Raises:
        FileExistsError: One of them is.
    """
    for path in texts:
        if os.path.lexists(path):
            raise FileExistsError(f'{path} exists already. Choose another folder.')


def write_texts(texts: Mapping[Path, str]) -> list[Path]:
    """Write new files, all of them or none; return their paths.

    Raises:
        FileExistsError: One of them exists.
    """
    check_new(texts)
    for path, text in texts.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(path, text.encode())
    return list(texts)


def _find_lq(gt: Path, scale: int) -> Path | None:
    kind = 'motion_blur' if scale == 1 else f'BIx{scale}'
    lq = gt.with_name(f'{gt.stem}_{kind}{gt.suffix}')
    return lq if lq.is_dir() else None


def _choose(store: ClipStore, val_clips: Sequence[str]) -> list[str]:
    unknown = [clip for clip in val_clips if clip not in store.clips]
    if unknown:
        known = list(store.clips)
        shown = f'{", ".join(known[:20])}{" ..." * (len(known) > 20)}'
        raise DataError(f'{store.root} has no clip {unknown[0]}. It has: {shown}.{nearest(unknown[0], known)}')
    return list(val_clips) or list(store.clips)[-1:]
