"""Validation passes on the arguments and results of custom code, and never calls it an extra time."""

import os
import sys
from dataclasses import replace
from functools import partial

import cv2
import pytest
import torch
from basicsr.data import build_dataset
from basicsr.data.video_test_dataset import VideoTestDataset
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from torch.utils.data import DataLoader
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.core.wrappers import wrap
from dlvr_plugin.data.clips.store_writer import stamp_files
from dlvr_plugin.data.samples import has_independent_frames
from dlvr_plugin.options.capabilities import decide_capabilities
from dlvr_plugin.runs.evaluation import validation
from dlvr_plugin.runs.evaluation.validation import try_validation, validate, validate_in_place_of
from tests.basicsr_integration.stock_runs import image_options
from tests.helpers import make_lmdb, make_test_set
from tests.runs.evaluation.inputs import Images
from tests.runs.evaluation.validated_models import make_model


@pytest.fixture
def opt(tmp_path):
    options = {**image_options(tmp_path), 'is_train': True, 'dist': False}
    options['path']['visualization'] = str(tmp_path / 'pictures')
    return options


def loader_of(opt, **changes):
    return DataLoader(build_dataset({**opt['datasets']['val'], 'phase': 'val', 'scale': 4, **changes}))


class Tracking(SRModel):
    """Like BSSTNet's model, it has a parameter before ``save_img``, and returns its score."""

    def validation(self, loader, step, tb_logger, tracker=None, save_img=False):
        tracker.append((len(loader), step, save_img))
        super().validation(loader, step, tb_logger, save_img)
        return len(tracker)


def as_in_a_script(model):
    return wrap(model.validation, partial(validate_in_place_of, model))


@pytest.mark.parametrize('is_video', [False, True])
def test_own_validation_gets_the_arguments_and_returns_its_result(opt, is_video):
    model, loader, calls = Tracking(opt), loader_of(opt), []
    if is_video:
        loader.dataset.data_info = {'folder': ['a', 'a'], 'idx': ['0/2', '1/2']}
    with replace(decide_capabilities(opt, model_class=Tracking), has_safeguards=False).in_effect():
        assert as_in_a_script(model)(loader, 1, None, calls, True) == 1
        assert as_in_a_script(model)(tracker=calls, tb_logger=None, step=1, loader=loader) == 2
    assert calls == [(2, 1, True), (2, 1, False)]


def test_own_validation_gets_its_arguments_for_each_frame(opt, tmp_path):
    opt['val']['keep_best'], opt['path']['models'], calls = 'psnr', str(tmp_path), []
    as_in_a_script(Tracking(opt))(loader_of(opt), 1, None, calls, True)
    assert calls == [(1, 0, False)] * 2
    assert len(list(tmp_path.glob('pictures/*/*_1.png'))) == 2


@pytest.mark.parametrize('custom', ['nothing', 'network', 'layer', 'dataset', 'model'])
def test_trial_runs_only_known_code(opt, monkeypatch, custom):
    model, loader, trials = build_model(opt), loader_of(opt), []
    part = {'network': model.net_g, 'layer': model.net_g.lrelu, 'dataset': loader.dataset, 'model': model}.get(custom)
    if part is not None:
        part.__class__ = type('Custom', (type(part),), {})
    monkeypatch.setattr(validation._Run, 'measure_one', lambda run, **__: trials.append(run))
    try_validation(model, loader)
    assert len(trials) == (custom == 'nothing')
    try_validation(model, loader, may_run_anything=True)
    assert len(trials) == 1 + (custom == 'nothing')


def test_processes_read_each_frame_of_a_custom_set_once(tmp_path, monkeypatch):
    class Counting(VideoTestDataset):
        def __getitem__(self, index):
            read.append(index)
            return super().__getitem__(index)

    model, read = make_model(tmp_path, metrics={'tof': {'type': 'calculate_tof'}}), []
    dataset = make_test_set(tmp_path, clips=[('a', 3), ('b', 5)]).dataset
    dataset.__class__ = Counting
    for rank in range(2):
        monkeypatch.setattr(validation, 'get_dist_info', lambda rank=rank: (rank, 2))
        with validation._training_unchanged(model):
            validation._Run(model, dataset, 1, False, validation.StopRequest()).measure()
    assert read == list(range(8))


@pytest.mark.parametrize(
    ('clip', 'name', 'is_independent'), [('a', 'gt', False), ('vimeo90k', 'gt', True), ('all', 'im4', True)]
)
def test_folder_per_frame_is_independent_only_in_vimeo(clip, name, is_independent):
    dataset = Images()
    dataset.data_info = {'folder': [clip] * 3, 'gt_path': [f'root/{index}/{name}.png' for index in range(3)]}
    assert has_independent_frames(dataset) == is_independent


@pytest.mark.skipif(sys.platform != 'linux', reason='Other systems reject names that are not Unicode.')
def test_names_that_are_not_utf8_are_validated_saved_and_logged(opt, tmp_path):
    name = os.fsdecode('照片'.encode('gbk'))
    for folder in ('hr', 'lr'):
        min((tmp_path / folder).iterdir()).rename(tmp_path / folder / f'{name}.png')
    opt['val']['picture_clips'] = 'all'
    with SummaryWriter(tmp_path / 'events') as writer:
        validate(build_model(opt), loader_of(opt, name=name), 1, writer, True)
    assert (tmp_path / 'pictures' / name / f'{name}_1.png').is_file()


def score(model, loader):
    validate(model, loader, model.opt['train']['total_iter'], None)
    return model.metric_results['psnr']


def test_scores_are_not_reused_after_the_ema_weights_change(opt, host_log):
    opt['train']['ema_decay'] = 0.9
    model, loader = build_model(opt), loader_of(opt)
    first = score(model, loader)
    assert score(model, loader) == first
    assert sum('is reused' in line for line in host_log) == 1
    torch.nn.init.constant_(model.net_g_ema.conv_last.bias, 0.5)
    found = score(model, loader)
    model.nondist_validation(loader, 1, None, False)
    assert first != found == pytest.approx(model.metric_results['psnr'])


@pytest.mark.posix('symlinks')
@pytest.mark.parametrize('case', ['dangling link', 'subfolder', 'custom set'])
def test_scores_are_not_reused_after_the_ground_truth_changes(opt, tmp_path, case):
    model, loader = build_model(opt), loader_of(opt)
    (tmp_path / 'hr/.old').symlink_to('missing') if case == 'dangling link' else None
    file = loader.dataset.paths[0]['gt_path']
    if case == 'subfolder':
        os.renames(file, file := str(tmp_path / 'hr/a/b/0.png'))
        loader.dataset.paths[0]['gt_path'] = file
    elif case == 'custom set':
        loader = DataLoader(Images())
        loader.dataset.__class__ = type('Own', (Images,), {'__getitem__': lambda _, index: pairs[index % 2]})
        pairs = loader_of(opt).dataset
    first = score(model, loader)
    cv2.imwrite(file, 255 - cv2.imread(file))
    assert score(model, loader) != first


def test_scores_of_an_lmdb_are_reused(opt, clip_root, host_log):
    for name in ('GT', 'X4'):
        make_lmdb(clip_root / name, clip_root / f'{name}.lmdb')
    roots = {'dataroot_gt': str(clip_root / 'GT.lmdb'), 'dataroot_lq': str(clip_root / 'X4.lmdb')}
    dataset = build_dataset({'name': 'a', 'type': 'ClipTestDataset', 'num_frame': 1, 'scale': 4, **roots})
    model, loader = build_model(opt), DataLoader(dataset)
    for _ in range(2):
        validate(model, loader, 1, None)
    assert sum('is reused' in line for line in host_log) == 1


def test_stamp_of_a_missing_file_matches_nothing(tmp_path):
    assert stamp_files(['a'], [tmp_path / 'a']) != stamp_files(['a'], [tmp_path / 'a'])
