"""The sections of ``datasets``: what BasicSR's dataset classes and their loader read.

A dataset class of ours, or of a user, declares its options in a dataclass, its attribute ``Options``.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Annotated, Literal

from dlvr_plugin.core.declarations import ANOTHER_ORDER, FREE, NOT_EMPTY, NOT_NEGATIVE, POSITIVE, FolderName, Range
from dlvr_plugin.core.registries import DATASET_REGISTRY
from dlvr_plugin.options.declare import BUILT, TEXT, declared_by, section_of
from dlvr_plugin.options.registered import is_of_host, once_a_registry
from dlvr_plugin.options.sections import Option, Section, Variants, section

_COUNT = Annotated[int, POSITIVE]

_LOADER = {
    'num_worker_per_gpu': Option(Annotated[int, NOT_NEGATIVE], 'processes that read, for each GPU or process'),
    'batch_size_per_gpu': Option(_COUNT, 'samples of a batch, for each GPU or process', on_resume=ANOTHER_ORDER),
    'dataset_enlarge_ratio': Option(
        _COUNT, 'how often an epoch goes through the set', default=1, on_resume=ANOTHER_ORDER
    ),
    'pin_memory': Option(bool, 'whether batches lie in page-locked memory, as prefetch_mode: cuda needs'),
    'persistent_workers': Option(bool, 'whether the reading processes live on from epoch to epoch'),
    'prefetch_mode': Option(Literal['cpu', 'cuda'] | None, 'how batches are fetched ahead'),
    'num_prefetch_queue': Option(_COUNT, 'batches fetched ahead with prefetch_mode: cpu'),
}
_LOADER = {name: each if each.on_resume else replace(each, on_resume=FREE) for name, each in _LOADER.items()}

_LMDB = Section(
    {
        'readonly': Option(bool, 'whether the LMDB is opened for reading only'),
        'lock': Option(bool, 'whether the LMDB is locked'),
        'readahead': Option(bool, 'whether the system reads ahead'),
    }
)
_MEMCACHED = Section(
    {
        'server_list_cfg': Option(TEXT, 'file that lists the servers', is_required=True),
        'client_cfg': Option(TEXT, 'file that configures the client', is_required=True),
        'sys_path': Option(TEXT | None, 'folder of the module mc'),
    }
)


def _backends(name: str, **sections: Section) -> Variants:
    return Variants(name, {'disk': Section({}), **sections}, 'how files are read')


def _backend(name: str, **sections: Section) -> Option:
    return section(_backends(name, **sections), 'how files are read', is_required=True)


BUILT['io_backend'] = partial(_backends, 'io_backend_of_clips', lmdb=_LMDB)
_IO_BACKEND = _backend('io_backend', memcached=_MEMCACHED, lmdb=_LMDB)
_TEST_BACKEND = _backend('io_backend_of_test_clips', memcached=_MEMCACHED)  # the test sets of clips take no LMDB

_GT = {'dataroot_gt': Option(TEXT, 'ground truth: a folder or an LMDB')}
_LQ = {'dataroot_lq': Option(TEXT, 'low-quality frames: a folder or an LMDB')}
_META = {'meta_info_file': Option(TEXT, 'file that lists the clips')}
_CROP = {
    'gt_size': Option(_COUNT, 'side of the ground-truth crop in pixels, a multiple of the scale'),
    'use_hflip': Option(bool, 'whether to flip left and right at random'),
    'use_rot': Option(bool, 'whether to flip top and bottom, and swap height and width, at random'),
}
_NUM_FRAME = {'num_frame': Option(_COUNT, 'frames of a sample')}
_INTERVALS = {'interval_list': Option(Annotated[list[_COUNT], NOT_EMPTY], 'steps in time to choose from')}
_REVERSE = {'random_reverse': Option(bool, 'whether to reverse time at random')}
_NORMALIZE = {
    'mean': Option(list[float] | None, 'of the channels, to subtract'),
    'std': Option(list[Annotated[float, Range(above=0)]] | None, 'of the channels, to divide by'),
}
_COLOR = {'color': Option(Literal['y', 'rgb', 'RGB', 'n'] | None, 'y for the luma alone')}
# Of BasicSR before 1.4, whose training sets have always been shuffled.
_NO_LONGER_READ = {'use_shuffle': 'BasicSR'}


def _required(options: Mapping[str, Option], without: Iterable[str] = ()) -> dict[str, Option]:
    return {name: replace(each, is_required=name not in without) for name, each in options.items()}


_PARTITION = Option(Literal['official', 'REDS4'], 'clips kept for validation: 240 to 269, or four')
_REDS = {
    **_required({**_GT, **_LQ, **_META, 'val_partition': _PARTITION, **_NUM_FRAME, **_CROP}),
    'io_backend': _IO_BACKEND,
}
_VIMEO = {**_required({**_GT, **_LQ, **_META, **_NUM_FRAME, **_CROP, **_REVERSE}), 'io_backend': _IO_BACKEND}

_TEST_CLIPS = {
    **_required({**_GT, **_LQ}),
    **_META,
    'io_backend': _TEST_BACKEND,
    'cache_data': Option(bool, 'whether to keep all frames in memory', is_required=True),
    'num_frame': Option(_COUNT, 'frames that the network takes', is_required=True),
    'padding': Option(
        Literal['replicate', 'reflection', 'reflection_circle', 'circle'],
        'what stands for frames beyond the ends of a clip',
        is_required=True,
    ),
}
_WITHOUT_PADDING = {name: each for name, each in _TEST_CLIPS.items() if name != 'padding'}


def _sections(phase: str) -> dict[str, Section]:
    """Return what BasicSR's dataset classes read in a phase."""
    pairs = {
        **_required({**_GT, **_LQ}),
        'meta_info_file': Option(TEXT | None, 'file that lists the images; ~ takes all'),
        'io_backend': _IO_BACKEND,
        'filename_tmpl': Option(TEXT, 'name of a low-quality image, {} standing for that of the ground truth'),
        **(_required(_CROP) if phase == 'train' else _CROP),
        **_NORMALIZE,
        **_COLOR,
    }
    sections = {
        'REDSDataset': {
            **_REDS,
            'dataroot_flow': Option(TEXT | None, 'optical flow: a folder or an LMDB', is_required=True),
            **_required({**_INTERVALS, **_REVERSE}),
        },
        'REDSRecurrentDataset': {
            **_REDS,
            **_INTERVALS,
            **_REVERSE,
            'test_mode': Option(bool, 'whether to take the clips kept for validation', is_required=True),
        },
        'Vimeo90KDataset': _VIMEO,
        'Vimeo90KRecurrentDataset': {
            **_VIMEO,
            'num_frame': Option(int, 'any number: a sample has all 7 frames', is_required=True),
            'flip_sequence': Option(bool, 'whether to append the clip in reverse', is_required=True),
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
            'use_duf_downsampling': Option(bool, 'whether low quality is made of the ground truth', is_required=True),
        },
        'VideoTestVimeo90KDataset': {
            **_WITHOUT_PADDING,
            **_required(_META),
            'cache_data': Option(Literal[False], 'false: this class works no other way', is_required=True),
        },
        'VideoRecurrentTestDataset': {
            **_WITHOUT_PADDING,
            'num_frame': Option(Annotated[int, Range(minimum=-1)], '-1, for all frames of a clip', is_required=True),
            'cache_data': Option(Literal[True], 'true: this class works no other way', is_required=True),
        },
    }
    known = {key for options in sections.values() for key in options}
    return {
        name: Section(options, unread=dict.fromkeys(sorted(known - options.keys()), name))
        for name, options in sections.items()
    }


@once_a_registry
def datasets(phase: str) -> Variants:
    """Return the sections of datasets in a phase, 'train' or 'val', which stands for tests, too.

    Of a dataset class that is not known here and declares no options, only what its loader reads is checked.
    """
    name = {'name': Option(FolderName, 'name of the set, in logs and folders', is_required=True, on_resume=FREE)}
    common = {**_LOADER, **name}
    if phase == 'train':
        common = {**name, **_required(_LOADER, without=_LOADER.keys() - {'num_worker_per_gpu', 'batch_size_per_gpu'})}
    known = _sections(phase)
    derived = {key: 'It is set by the program: scale stands at the top.' for key in ('scale', 'phase')}
    sections = {}
    for key, dataset in sorted(DATASET_REGISTRY):
        declared = declared_by(dataset, 'Options')
        if key in known:
            found = known[key]
        elif declared and getattr(dataset, 'of_phase', phase) == phase:  # else the class says so itself
            found = section_of(declared, skip=('name', 'type', 'phase', 'scale'))
        else:
            found = Section({}, is_open=True)
        is_known = not found.is_open or is_of_host(dataset)
        unread = {**found.unread, **(_NO_LONGER_READ if is_known else {})}
        sections[key] = found.with_options(common, elsewhere=derived, unread=unread)
    return Variants(f'dataset_{phase}', sections, 'class of the dataset')
