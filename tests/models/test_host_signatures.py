"""Host models from forks, which have another ``optimize_parameters`` signature or expect another clip layout."""

import pytest
import torch
from basicsr.models import build_model
from basicsr.models.video_base_model import VideoBaseModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin.core.errors import InvalidValueError
from tests.models.conftest import model_options, sample, train_on


class WithScaler(VideoBaseModel):
    def optimize_parameters(self, scaler, current_iter):
        self.called_with = scaler, current_iter
        with torch.autocast('cpu', dtype=torch.bfloat16):
            super().optimize_parameters(current_iter)


class WithLogger(VideoBaseModel):
    def optimize_parameters(self, step, tb_logger=None):
        self.called_with = tb_logger, step
        super().optimize_parameters(step)


class WithoutIteration(VideoBaseModel):
    def optimize_parameters(self):
        super().optimize_parameters(1)


class UnpackingClips(VideoBaseModel):
    def feed_data(self, data):
        super().feed_data(data)
        _b, _t, _c, _h, _w = self.gt.size()


class TimeAfterChannels(VideoBaseModel):
    def feed_data(self, data):
        self.lq, self.gt = (data[name].permute(0, 2, 1, 3, 4) for name in ('lq', 'gt'))


@pytest.fixture
def build(monkeypatch):
    def build(host, like='EDVRModel', **options):
        monkeypatch.setitem(MODEL_REGISTRY._obj_map, host.__name__, host)
        opt = model_options(like) | {'host_model': host.__name__, **options}
        opt['train']['init_t_iters'] = 2
        return build_model(opt)

    return build


@pytest.mark.parametrize(
    ('host', 'args', 'kwargs'),
    [
        (WithScaler, ('extra', 3), {}),
        (WithScaler, ('extra',), {'current_iter': 3}),
        (WithLogger, (3, 'extra'), {}),
        (WithLogger, (3,), {'tb_logger': 'extra'}),
    ],
)
def test_extra_arguments_reach_the_host_model_with_the_generator_iteration(build, host, args, kwargs):
    model, dtypes = build(host), []
    model.net_t.extractor[0].register_forward_hook(lambda _, __, output: dtypes.append(output.dtype))
    model.feed_data(sample())
    model.optimize_parameters(*args, **kwargs)
    assert model.called_with == ('extra', 1)
    assert model.get_current_log()['l_g_content'] > 0
    assert dtypes == [torch.float32]  # also under the host model's autocast


@pytest.mark.parametrize(('host', 'args', 'fix'), [(WithScaler, (3,), 'own script'), (WithoutIteration, (), 'current')])
def test_unusable_step_signature_is_reported(build, host, args, fix):
    with pytest.raises(InvalidValueError, match=f'{host.__name__}.optimize_parameters.*{fix}'):
        build(host).optimize_parameters(*args)


def test_host_model_that_expects_whole_clips_gets_advice(build):
    with pytest.raises(
        InvalidValueError, match=r'UnpackingClips.feed_data .*generator_type: sliding_window.*recurrent'
    ):
        build(UnpackingClips, 'VideoRecurrentModel').feed_data(sample())
    build(UnpackingClips, 'VideoRecurrentModel', generator_type='recurrent').feed_data(sample())


@pytest.mark.parametrize('num_frame', [3, 5])
@pytest.mark.parametrize('iteration', [1, 3])
def test_host_model_with_time_after_channels_is_reported(build, num_frame, iteration):
    model = build(TimeAfterChannels, 'VideoRecurrentModel', generator_type='recurrent')
    with pytest.raises(InvalidValueError, match='TimeAfterChannels'):
        train_on(model, [sample(num_frame)] * 3, iteration, iteration)
