"""Tests that datasets stay open only for the duration of a training run."""

import gc
import weakref

import pytest

from dlvr_plugin import train as train_command
from dlvr_plugin.runs.training import loaders
from tests.helpers import tiny_options, video_test_set, write_options


@pytest.mark.slow
def test_dataset_is_released_when_training_ends(clip_root, tmp_path, monkeypatch, host_log):
    """The dataset is freed without garbage collection, so that a second run can open the same LMDBs."""
    opt = tiny_options(clip_root, init_t_iters=1, total_iter=2)
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': {'psnr': {'type': 'calculate_psnr_fast'}}}
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    build, built = loaders.build_checked_dataset, []

    def remember(options, opt):
        dataset = build(options, opt)
        if options['phase'] == 'train':
            built.append(weakref.ref(dataset))
        return dataset

    monkeypatch.setattr(loaders, 'build_checked_dataset', remember)
    gc.disable()
    try:
        assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'x.yml'))]) == 0
        (dataset,) = (known() for known in built)
    finally:
        gc.enable()  # this triggers a collection immediately
    assert dataset is None
