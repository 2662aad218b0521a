"""BasicSR's process group setup and built-in validation on a CPU."""

from types import SimpleNamespace

import pytest
import torch
from basicsr.models import build_model
from basicsr.models.realesrgan_model import RealESRGANModel

from dlvr_plugin.basicsr_integration.patches.launchers import init_dist_pytorch
from tests.helpers import as_host_model, make_test_set
from tests.models.conftest import model_options


def test_launcher_reports_missing_torchrun_env_vars(monkeypatch):
    for name in ('RANK', 'LOCAL_RANK', 'WORLD_SIZE', 'MASTER_ADDR'):
        monkeypatch.delenv(name, raising=False)
    with pytest.raises(ValueError, match='RANK, LOCAL_RANK, WORLD_SIZE, MASTER_ADDR.*dist_train.sh'):
        init_dist_pytorch()


def test_distributed_init_fails_with_more_processes_than_gpus(monkeypatch):
    for name, value in {'RANK': '5', 'LOCAL_RANK': '1', 'WORLD_SIZE': '6', 'MASTER_ADDR': 'localhost'}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr('dlvr_plugin.core.system.count_usable_gpus', lambda: 1)
    with pytest.raises(ValueError, match='rank 1 has no GPU'):
        init_dist_pytorch()


@pytest.mark.parametrize('host_model', ['EDVRModel', 'VideoRecurrentModel'])
def test_basicsr_validation_runs_on_a_cpu(tmp_path, host_model):
    """Its metrics match the plugin's validation for consecutive datasets with different clips."""
    from dlvr_plugin.runs.evaluation.validation import validate

    opt = model_options(host_model)
    opt['val'] = {'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}}
    as_host_model(opt)
    opt['train']['pixel_opt'] = {'type': 'HuberLoss'}
    model = build_model(opt)
    dataset_type = 'VideoRecurrentTestDataset' if host_model == 'VideoRecurrentModel' else 'VideoTestDataset'
    for name, clips in (('a', (('000', 3), ('001', 4))), ('b', (('other', 3),))):
        loader = make_test_set(tmp_path / name, dataset_type=dataset_type, clips=clips)
        model.validation(loader, 1, None)
        own = {clip: values.double() for clip, values in model.metric_results.items()}
        validate(model, loader, 1, None)
        assert own.keys() == model.metric_results.keys() == {clip for clip, _ in clips}
        for clip, values in own.items():
            torch.testing.assert_close(values, model.metric_results[clip], rtol=0, atol=1e-4)


@pytest.mark.parametrize(('batch', 'size'), [(5, 195), (24, 192), (36, 216)])
def test_pool_of_real_esrgan_grows_to_fit_the_total_batch(batch, size, host_log):
    frames = torch.zeros(batch, 3, 2, 2)
    model = SimpleNamespace(device=frames.device, queue_size=192, lq=frames, gt=frames)
    for _ in range(size // batch + 1):
        RealESRGANModel._dequeue_and_enqueue(model)
    assert (model.queue_ptr, len(model.queue_gt), len(host_log)) == (size, size, size != 192)
