"""The option schemas of dataset and model classes, including the options that BasicSR does not declare."""

import dataclasses
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Annotated, Any, Literal

from dlvr_plugin.core.basicsr_api import from_basicsr, source_of, without_comments
from dlvr_plugin.core.declarations import ANOTHER_ORDER, FREE, NOT_EMPTY, NOT_NEGATIVE, FolderName, Range
from dlvr_plugin.core.registries import DATASET_REGISTRY, MODEL_REGISTRY
from dlvr_plugin.options.registered import is_of_basicsr, losses, once_a_registry, optimizers, schedulers
from dlvr_plugin.options.sections import BUILT, COUNT, TEXT, Option, Section, Variants, declared_by, section, section_of

_LOADER = {
    'num_worker_per_gpu': Option(Annotated[int, NOT_NEGATIVE], 'number of data loader workers per GPU or process'),
    'batch_size_per_gpu': Option(COUNT, 'batch size per GPU or process', on_resume=ANOTHER_ORDER),
    'dataset_enlarge_ratio': Option(
        COUNT, 'number of passes over the dataset per epoch', default=1, on_resume=ANOTHER_ORDER
    ),
    'pin_memory': Option(bool, 'whether to load batches into pinned memory; required for prefetch_mode: cuda'),
    'persistent_workers': Option(bool, 'whether to keep the data loader workers alive between epochs'),
    'prefetch_mode': Option(Literal['cpu', 'cuda'] | None, 'device on which batches are prefetched'),
    'num_prefetch_queue': Option(COUNT, 'number of batches to prefetch with prefetch_mode: cpu'),
}
_LOADER = {name: each if each.on_resume else replace(each, on_resume=FREE) for name, each in _LOADER.items()}
_LMDB = Section(
    {
        'readonly': Option(bool, 'whether to open the LMDB in read-only mode'),
        'lock': Option(bool, 'whether to use LMDB locking'),
        'readahead': Option(bool, "whether to enable the operating system's readahead"),
    }
)
_MEMCACHED = Section(
    {
        'server_list_cfg': Option(TEXT, 'path to the memcached server list', is_required=True),
        'client_cfg': Option(TEXT, 'path to the memcached client configuration', is_required=True),
        'sys_path': Option(TEXT | None, 'folder that contains the mc module'),
    }
)
_GT = {'dataroot_gt': Option(TEXT, 'folder or LMDB with the ground-truth frames')}
_LQ = {'dataroot_lq': Option(TEXT, 'folder or LMDB with the low-quality frames')}
_META = {'meta_info_file': Option(TEXT, 'text file that lists the clips to use')}
_CROP = {
    'gt_size': Option(COUNT, 'size of the ground-truth crop in pixels; must be a multiple of the scale'),
    'use_hflip': Option(bool, 'whether to apply random horizontal flips'),
    'use_rot': Option(bool, 'whether to apply random vertical flips and transpositions'),
}
_NUM_FRAME = {'num_frame': Option(COUNT, 'number of frames per sample')}
_INTERVALS = {'interval_list': Option(Annotated[list[COUNT], NOT_EMPTY], 'frame intervals to sample from')}
_REVERSE = {'random_reverse': Option(bool, 'whether to randomly reverse the frame order')}
_NORMALIZE = {
    'mean': Option(list[float] | None, 'per-channel mean for normalization'),
    'std': Option(list[Annotated[float, Range(above=0)]] | None, 'per-channel standard deviation for normalization'),
}
_COLOR = {'color': Option(Literal['y', 'rgb', 'RGB', 'n'] | None, 'color space; y uses only the luma channel')}
# Used in option files for BasicSR versions before 1.4. Training sets are always shuffled.
_NO_LONGER_READ = {'use_shuffle': ''}
_PARTITION = Option(Literal['official', 'REDS4'], 'validation split: clips 240 to 269, or the four REDS4 clips')
EDVRModel = from_basicsr('models.edvr_model', 'EDVRModel')
ESRGANModel = from_basicsr('models.esrgan_model', 'ESRGANModel')
SRModel = from_basicsr('models.sr_model', 'SRModel')
SRGANModel = from_basicsr('models.srgan_model', 'SRGANModel')
SwinIRModel = from_basicsr('models.swinir_model', 'SwinIRModel')
VideoBaseModel = from_basicsr('models.video_base_model', 'VideoBaseModel')
VideoGANModel = from_basicsr('models.video_gan_model', 'VideoGANModel')
VideoRecurrentGANModel = from_basicsr('models.video_recurrent_gan_model', 'VideoRecurrentGANModel')
VideoRecurrentModel = from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel')
_COUNT_OR_0 = Annotated[int, NOT_NEGATIVE]
_FACTOR = Annotated[float, NOT_NEGATIVE]
_DECAY = Annotated[float, Range(minimum=0, below=1)]


# Schemas of the datasets sections: the options of BasicSR's dataset classes and data loader.
# Plugin datasets and custom datasets declare their options in a dataclass attribute named Options.


def _backends(name: str, **sections: Section) -> Variants:
    return Variants(name, {'disk': Section({}), **sections}, 'storage backend')


def _backend(name: str, **sections: Section) -> Option:
    return section(_backends(name, **sections), 'storage backend', is_required=True)


BUILT['io_backend'] = partial(_backends, 'io_backend_of_clips', lmdb=_LMDB)
_IO_BACKEND = _backend('io_backend', memcached=_MEMCACHED, lmdb=_LMDB)
_TEST_BACKEND = _backend('io_backend_of_test_clips', memcached=_MEMCACHED)  # video test datasets cannot read LMDBs


def _required(options: Mapping[str, Option], without: Iterable[str] = ()) -> dict[str, Option]:
    return {name: replace(each, is_required=name not in without) for name, each in options.items()}


_REDS = {
    **_required({**_GT, **_LQ, **_META, 'val_partition': _PARTITION, **_NUM_FRAME, **_CROP}),
    'io_backend': _IO_BACKEND,
}
_VIMEO = {**_required({**_GT, **_LQ, **_META, **_NUM_FRAME, **_CROP, **_REVERSE}), 'io_backend': _IO_BACKEND}

_TEST_CLIPS = {
    **_required({**_GT, **_LQ}),
    **_META,
    'io_backend': _TEST_BACKEND,
    'cache_data': Option(bool, 'whether to cache all frames in memory', is_required=True),
    'num_frame': Option(COUNT, 'number of input frames for the network', is_required=True),
    'padding': Option(
        Literal['replicate', 'reflection', 'reflection_circle', 'circle'],
        'padding mode for frames beyond the start or end of a clip',
        is_required=True,
    ),
}
_WITHOUT_PADDING = {name: each for name, each in _TEST_CLIPS.items() if name != 'padding'}


def _sections(phase: str) -> dict[str, Section]:
    """Return the option schema of each BasicSR dataset class for training or validation."""
    pairs = {
        **_required({**_GT, **_LQ}),
        'meta_info_file': Option(TEXT | None, 'text file that lists the images to use; ~ uses all images'),
        'io_backend': _IO_BACKEND,
        'filename_tmpl': Option(TEXT, 'file name template for low-quality images; {} is the ground-truth name'),
        **(_required(_CROP) if phase == 'train' else _CROP),
        **_NORMALIZE,
        **_COLOR,
    }
    sections = {
        'REDSDataset': {
            **_REDS,
            'dataroot_flow': Option(TEXT | None, 'folder or LMDB with the optical flow', is_required=True),
            **_required({**_INTERVALS, **_REVERSE}),
        },
        'REDSRecurrentDataset': {
            **_REDS,
            **_INTERVALS,
            **_REVERSE,
            'test_mode': Option(bool, 'whether to use the validation clips', is_required=True),
        },
        'Vimeo90KDataset': _VIMEO,
        'Vimeo90KRecurrentDataset': {
            **_VIMEO,
            'num_frame': Option(int, 'ignored, because each sample contains all 7 frames', is_required=True),
            'flip_sequence': Option(bool, 'whether to append a reversed copy of the clip', is_required=True),
        },
        'PairedImageDataset': pairs,
        'SingleImageDataset': {**_required(_LQ), **_META, 'io_backend': _IO_BACKEND, **_NORMALIZE, **_COLOR},
        'FFHQDataset': {
            **_required({**_GT, **_NORMALIZE, 'use_hflip': _CROP['use_hflip']}),
            'io_backend': _IO_BACKEND,
        },
        'VideoTestDataset': _TEST_CLIPS,
        'VideoTestDUFDataset': {
            **_TEST_CLIPS,
            'use_duf_downsampling': Option(
                bool, 'whether to generate the input by downsampling the ground truth', is_required=True
            ),
        },
        'VideoTestVimeo90KDataset': {
            **_WITHOUT_PADDING,
            **_required(_META),
            'cache_data': Option(Literal[False], 'must be false for this dataset class', is_required=True),
        },
        'VideoRecurrentTestDataset': {
            **_WITHOUT_PADDING,
            'num_frame': Option(
                Annotated[int, Range(minimum=-1)], 'number of frames; -1 uses the whole clip', is_required=True
            ),
            'cache_data': Option(Literal[True], 'must be true for this dataset class', is_required=True),
        },
    }
    known = {key for options in sections.values() for key in options}
    return {
        name: Section(options, unread=dict.fromkeys(sorted(known - options.keys()), name))
        for name, options in sections.items()
    }


@once_a_registry
def datasets(phase: str) -> Variants:
    """Return the option schemas for all registered dataset classes.

    Pass 'train' for training sets, and 'val' for validation and test sets. If a third-party dataset class does not
    declare its options, only the data loader options are validated.
    """
    name = {'name': Option(FolderName, 'dataset name for logs and folders', is_required=True, on_resume=FREE)}
    common = {**_LOADER, **name}
    if phase == 'train':
        common = {**name, **_required(_LOADER, without=_LOADER.keys() - {'num_worker_per_gpu', 'batch_size_per_gpu'})}
    known = _sections(phase)
    derived = {key: 'It is set automatically. Set scale at the top level of the file.' for key in ('scale', 'phase')}
    sections = {}
    for key, dataset in sorted(DATASET_REGISTRY):
        declared = declared_by(dataset, 'Options')
        if key in known:
            found = known[key]
        elif declared and getattr(dataset, 'of_phase', phase) == phase:  # the class itself reports a wrong phase
            found = section_of(declared, skip=('name', 'type', 'phase', 'scale'))
        else:
            found = Section({}, is_open=True)
        is_known = not found.is_open or is_of_basicsr(dataset)
        unread = {**found.unread, **(_NO_LONGER_READ if is_known else {})}
        if key == 'ClipTestDataset':  # it detects both, so they may remain from one of BasicSR's datasets
            unread |= {'io_backend': '', 'cache_data': ''}
        sections[key] = found.with_options(common, elsewhere=derived, unread=unread)
    return Variants(f'dataset_{phase}', sections, 'class name of the dataset')


# Option schemas for model classes, covering their networks and their train and val options.
# Plugin and custom models inherit the schema of their closest base class. If no base class has a schema, any key is
# accepted. A model class can extend its schema by defining the following attributes:
# - TrainOptions: a dataclass with additional train options.
# - network_letters: the suffixes of additional networks, such as 't' for network_t.
# - host_models: for wrapper models, a function that returns the supported host_model values and an error message
#   for each unsupported value.


@dataclass(frozen=True)
class ModelOptions:
    """The networks, training options and validation options that a model class supports."""

    networks: tuple[str, ...] = ('g',)  # network suffixes, such as ``g`` for ``network_g``
    train: Mapping[str, Option] = field(default_factory=dict)  # ``train`` keys, excluding the training loop's keys
    val: Mapping[str, Option] = field(default_factory=dict)  # ``val`` keys, excluding the keys that all models share
    is_known: bool = True  # False if the model may use other keys as well
    note: str = ''  # appended to the error for an unknown ``train`` key


@once_a_registry
def models() -> dict[type[Any], ModelOptions]:
    """Return the supported options for each of BasicSR's built-in model classes."""
    loss = losses()
    generator = {
        'ema_decay': Option(_DECAY, "decay of the generator's EMA weights; 0 disables EMA", default=0),
        'optim_g': section(optimizers(), 'generator optimizer', is_required=True),
        'scheduler': section(schedulers(), 'learning rate scheduler', is_required=True),
        'pixel_opt': section(loss, 'pixel loss', or_nothing=True),
        'perceptual_opt': section(loss, 'perceptual loss', or_nothing=True),
    }
    edvr = {
        'tsa_iter': Option(_COUNT_OR_0 | None, 'number of initial iterations that train only the TSA module'),
        'dcn_lr_mul': Option(_FACTOR, 'learning rate multiplier for the deformable convolutions', default=1),
    }
    flow = Option(_COUNT_OR_0 | None, 'number of initial iterations during which the flow network is frozen')
    recurrent = {
        'fix_flow': flow,
        'flow_lr_mul': Option(_FACTOR, 'learning rate multiplier for the flow network', default=1),
    }
    discriminator = {
        'optim_d': section(optimizers(), 'discriminator optimizer', is_required=True),
        'gan_opt': section(loss, 'adversarial loss', is_required=True),
        'net_d_iters': Option(COUNT, 'number of discriminator updates per generator update', default=1),
        'net_d_init_iters': Option(_COUNT_OR_0, 'initial iterations that train only the discriminator', default=0),
    }
    gan = {**generator, **discriminator, 'ldl_opt': section(loss, 'LDL artifact loss', or_nothing=True)}
    recurrent_gan = {
        **generator,
        **discriminator,
        'fix_flow': dataclasses.replace(flow, is_required=True),
        'lr_flow': Option(_FACTOR, 'learning rate of the flow network if fix_flow is set'),
    }
    clips = {
        'flip_seq': Option(bool, 'whether to also restore the reversed clip and average both results'),
        'center_frame_only': Option(bool, 'whether to evaluate only the center frame'),
    }
    return {
        **dict.fromkeys((SRModel, SwinIRModel, VideoBaseModel), ModelOptions(train=generator)),
        EDVRModel: ModelOptions(train={**generator, **edvr}),
        VideoRecurrentModel: ModelOptions(train={**generator, **recurrent}, val=clips),
        **dict.fromkeys((SRGANModel, ESRGANModel, VideoGANModel), ModelOptions(('g', 'd'), gan)),
        VideoRecurrentGANModel: ModelOptions(('g', 'd'), recurrent_gan, clips),
    }


def options_of(name: str) -> ModelOptions:
    """Return the options that a registered model class uses, including inherited and declared options."""
    model = MODEL_REGISTRY.get(name)
    if model in (described := models()):
        return _with_keys_of_fork(model, described[model])
    base = _nearest_described(model)
    letters, own = declared_of(model, base)
    if base is None:
        return ModelOptions(letters, own or {}, is_known=False)
    is_ours = model.__module__.startswith('dlvr_plugin.')
    return dataclasses.replace(
        described[base],
        networks=tuple(dict.fromkeys((*described[base].networks, *letters))),
        train={**described[base].train, **(own or {})},
        is_known=bool(letters) or own is not None,
        note='' if is_ours else f'(If {name} uses this key, declare it in its TrainOptions.)',
    )


def _with_keys_of_fork(model: Any, known: ModelOptions) -> ModelOptions:
    """Extend a model's schema with ``train`` options added by a BasicSR fork, such as SAFMN's ``fft_opt``."""
    keys = re.findall(r"train_opt(?:\.get\(|\[)['\"](\w+)['\"]", without_comments(source_of(model)))
    added = {key: Option(doc='option added by the installed BasicSR fork') for key in keys if key not in known.train}
    return dataclasses.replace(known, train={**known.train, **added}) if added else known


def declared_of(model: Any, base: type[Any] | None = None) -> tuple[tuple[str, ...], dict[str, Option] | None]:
    """Collect the networks and training options that a model class declares.

    If ``base`` is given, the training options that it and its ancestors declare are excluded.

    Returns:
        A tuple of the network suffixes (such as 'g' for ``network_g``) and the ``train`` options. The second element
        is None if no inspected class defines ``TrainOptions``.
    """
    lineage = list(getattr(model, '__mro__', ()))
    declared = [declared_by(each, 'TrainOptions') for each in lineage[: lineage.index(base) if base else None]]
    own = {name: each for made in reversed(declared) if made for name, each in section_of(made).options.items()}
    return tuple(getattr(model, 'network_letters', ())), own if any(declared) else None


def _nearest_described(model: Any) -> type[Any] | None:
    """Return the first class in a model's method resolution order that has an option schema, or None if not found.

    The search stops and returns None if it reaches a BasicSR class that has no schema.
    """
    for base in model.__mro__ if isinstance(model, type) else ():
        if base in models():
            return base
        if base.__module__.partition('.')[0] == 'basicsr':
            return None
    return None
