"""The checks of ``dlvr data check``, for one dataset or for all datasets of an option file."""

import copy
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from torch.utils.data import Dataset

from dlvr_plugin.cli.data.datasets_of_files import read_data_options
from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.workers import load_items
from dlvr_plugin.data import ClipTestDataset
from dlvr_plugin.data.clip_dataset import list_roots
from dlvr_plugin.data.clip_lists import read_clip_names
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.clip_store import ClipStore, read_meta_info
from dlvr_plugin.data.preparation.integrity import (
    Finding,
    StoreReport,
    check_meta_info,
    check_pairs,
    check_store,
    check_training_frames,
)
from dlvr_plugin.data.samples import name_sample, read_sample
from dlvr_plugin.runs.checks.dataset_building import BUILD_ERRORS, build_checked_dataset

IMAGE_DATASETS = ('PairedImageDataset', 'RealESRGANPairedDataset', 'SingleImageDataset')
_VIDEO_DATASETS = ('REDS', 'Vimeo90K', 'VideoTest', 'VideoRecurrentTest')  # the starts of BasicSR's class names


def check_image_set(
    where: str, options: Mapping[str, Any], opt: Mapping[str, Any], *, num_workers: int = 0
) -> tuple[int, list[Finding]]:
    """Try to load every sample of an image dataset, and return the number of samples and the errors found."""
    try:
        dataset = build_checked_dataset(copy.deepcopy(dict(options)), opt)
    except KeyError as error:
        return 0, [Finding('error', where, f'the required option {error} is missing')]
    except (UserError, OSError, ValueError, AssertionError) as error:
        return 0, [Finding('error', where, str(error))]
    if len(dataset) == 0:
        return 0, [Finding('error', where, 'contains no images')]
    problems: Iterator[str] = iter(load_items(_Problems(dataset, options['scale']), num_workers))
    shown = progress_bar(problems, total=len(dataset), desc=where, unit='image')
    return len(dataset), [Finding('error', where, problem) for problem in shown if problem]


class _Problems(Dataset[str]):
    """A dataset wrapper that returns the error message for each invalid sample and an empty string for valid ones."""

    def __init__(self, dataset: Any, scale: int) -> None:
        self._dataset, self._scale = dataset, scale

    def __len__(self) -> int:
        return len(self._dataset)

    def __getitem__(self, index: int) -> str:
        try:
            sample = read_sample(self._dataset, index)
        except UserError as error:
            return str(error).partition(' Fix or remove the sample.')[0]
        # BasicSR compares LQ and GT sizes only when cropping, which is done only for training samples.
        if 'gt' in sample:
            gt, lq = (tuple(sample[name].shape[-2:]) for name in ('gt', 'lq'))
            if gt != tuple(self._scale * side for side in lq):
                return f'{name_sample(self._dataset, index)}: GT {gt} is not {self._scale} times LQ {lq} (h, w)'
        return ''


class SetChecks:
    """Validates multiple datasets and accumulates the errors and warnings. Each path is checked only once."""

    def __init__(self, num_workers: int) -> None:
        self.num_workers = num_workers
        self.reports: dict[Path, StoreReport] = {}
        self.findings: list[Finding] = []
        self.image_sets: dict[str, int] = {}  # number of samples, by section

    def check_once(self, root: Path) -> StoreReport:
        """Return the validation report for the dataset at ``root``, computing and caching it on first use."""
        if root not in self.reports:
            self.reports[root] = check_store(root, num_workers=self.num_workers)
            self.findings += self.reports[root].findings
        return self.reports[root]

    def check_set(self, gt_root: Path, lq_roots: Sequence[Path], scale: int | None, meta_info: Path | None) -> None:
        """Validate a ground-truth dataset and its paired low-quality datasets."""
        gt_store = self.check_once(gt_root).store
        lq_stores = [self.check_once(root).store for root in lq_roots]
        if meta_info is None and (gt_root / 'meta_info_clips.txt').is_file():
            meta_info = gt_root / 'meta_info_clips.txt'
        if gt_store is not None and meta_info is not None:
            try:
                self.findings += check_meta_info(read_meta_info(meta_info), gt_store, str(meta_info))
            except DataError as error:
                self.findings.append(Finding('error', str(meta_info), str(error)))
        for lq_store in lq_stores:
            if gt_store is not None and lq_store is not None:
                self.findings += check_pairs(gt_store, lq_store, scale)

    def check_for_training(self, root: Path) -> None:
        """Report the noise and combing of the ground truth of a training set."""
        with suppress(DataError):  # reported by the other checks
            store = self.reports[root].store if root in self.reports else ClipStore(root)
            self.findings += check_training_frames(store) if store else ()

    def check_options(self, path: Path, imports: Sequence[str] = ()) -> None:
        """Validate all datasets listed in an option file."""
        opt = read_data_options(path, imports)
        for phase, dataset in opt['datasets'].items():
            scale = opt.get('scale', 1)
            where, options = f'datasets.{phase}', {**dataset, 'phase': phase.split('_')[0], 'scale': scale}
            roots = {key: list_roots(dataset.get(key)) for key in ('dataroot_gt', 'dataroot_lq')}
            missing = [(key, root) for key, each in roots.items() for root in each if not root.exists()]
            for key, root in missing:
                self.findings.append(Finding('error', f'datasets.{phase}.{key}', f'{root} does not exist'))
            if missing:
                continue
            gt_roots, lq_roots = roots.values()
            if str(dataset.get('type')).removesuffix('_basicsr') in IMAGE_DATASETS:
                self.image_sets[where], findings = check_image_set(where, options, opt, num_workers=self.num_workers)
                self.findings += findings
            elif dataset.get('type') == ClipTestDataset.__name__:
                self._check_test_set(phase, scale, dataset, gt_roots + lq_roots)
            elif gt_roots:
                meta_info = Path(dataset['meta_info_file']) if dataset.get('meta_info_file') else None
                self.check_set(gt_roots[0], lq_roots, scale, meta_info)
                self.findings += check_use(phase, dataset, self.check_once(gt_roots[0]).store)
            if str(dataset.get('type')).startswith(_VIDEO_DATASETS):
                self._check_like_a_run(where, options, opt)
            if gt_roots and phase == 'train':
                self.check_for_training(gt_roots[0])

    def _check_like_a_run(self, where: str, options: Mapping[str, Any], opt: Mapping[str, Any]) -> None:
        """Report what would stop a run, unless an error is already known, which it would usually repeat."""
        if all(finding.level != 'error' for finding in self.findings):
            try:
                build_checked_dataset(copy.deepcopy(dict(options)), opt)
            except UserError as error:
                self.findings.append(Finding('error', where, str(error)))
            except BUILD_ERRORS as error:  # such as a missing key, which dlvr options check reports
                self.findings.append(Finding('note', where, f'BasicSR cannot build this dataset: {error!r}'))

    def _check_test_set(self, phase: str, scale: int, dataset: dict[str, Any], roots: list[Path]) -> None:
        """Validate a ``ClipTestDataset`` configuration and its frames. Frames in video files are not checked."""
        try:
            ClipTestDataset({**dataset, 'scale': scale})
        except UserError as error:
            self.findings.append(Finding('error', f'datasets.{phase}', str(error)))
            return
        for root in roots:
            if ClipReader(root, allow_images=True).kind == 'frames':
                self.check_once(root)


def check_use(phase: str, dataset: dict[str, Any], store: ClipStore | None) -> Iterator[Finding]:
    """Yield an error for each clip that has too few frames or is smaller than the configured crop size."""
    needed = 100 if str(dataset.get('type', '')).startswith('REDS') else dataset.get('num_frame')
    if store is None:
        return
    try:
        excluded = read_clip_names(dataset.get('exclude_clips'), store.clips, 'exclude_clips', store.root)
    except DataError as error:
        yield Finding('error', f'datasets.{phase}', str(error))
        return
    for clip in store.clips.values():
        if clip.name in excluded:
            continue
        if isinstance(needed, int) and len(clip.frames) < needed:
            what = f'has {len(clip.frames)} frames, but {dataset.get("type")} requires {needed}'
            yield Finding('error', f'{phase}: clip {clip.name}', what, clip.name)
        gt_size = dataset.get('gt_size')
        if isinstance(gt_size, int) and clip.size is not None and min(clip.size) < gt_size:
            what = f'is {clip.size} (h, w), smaller than gt_size {gt_size}'
            yield Finding('error', f'{phase}: clip {clip.name}', what, clip.name)
