import pytest
import torch
from torchvision.models.optical_flow import raft_large

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics.warping_error import RaftFlow
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.clip_matching import Reference, match_clips
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from tests.conftest import make_clip


def clips_of(root, *names):
    """Create a single clip 'a' with the given frame names and return a reader for it."""
    make_clip(root / 'a', len(names), (16, 16))
    for path, name in zip(sorted((root / 'a').iterdir()), names, strict=True):
        path.rename(path.with_name(f'{name}.png'))
    return ClipReader(root)


@pytest.mark.parametrize(
    ('first', 'second'),
    [
        (('0', '1'), ('0', '1')),
        (('0_x', '1_x'), ('0_other', '1_other')),
        (('0_x', '1_x'), ('0', '1')),
        (('0', '1'), ('0_x_2', '1_x_2')),
        (('0', '1'), ('0x4', '1x4')),
    ],
)
def test_frame_matching_ignores_common_filename_suffix(tmp_path, first, second):
    results = {'first': clips_of(tmp_path / '1', *first), 'second': clips_of(tmp_path / '2', *second)}
    reference = Reference.choose(None, None, results)
    assert match_clips(reference, results) == ['a']
    assert [name.rpartition('a_')[2] for name in reference.frame_names('a')] == ['0', '1']


@pytest.mark.parametrize('names', [('a', 'b'), ('a',)])
def test_clip_matching_ignores_common_name_suffix(tmp_path, names):
    for name in names:
        make_clip(tmp_path / 'gt' / name, 2, (16, 16))
        make_clip(tmp_path / 'result' / f'{name}_x4', 2, (16, 16))
    results = {'result': ClipReader(tmp_path / 'result')}
    assert match_clips(Reference.choose(ClipReader(tmp_path / 'gt'), None, results), results) == list(names)
    assert len(list(results['result'].read_frames('a'))) == 2


@pytest.mark.parametrize(
    ('first', 'second', 'message'),
    [
        (('0_x', '1_x'), ('0_x', '2_x'), r'second: clip a .*missing frames 1\..* first '),
        (('0', '1'), ('0', '1', '2'), 'second: clip a .* first: 2'),
        (('1', '2'), ('0', '1'), '2 frames.*--match order'),
        (('10', '20'), ('11', '21'), 'missing frames 10, 20'),  # a suffix is never part of a number
    ],
)
def test_mismatched_frames_between_model_outputs_raise_error(tmp_path, first, second, message):
    results = {'first': clips_of(tmp_path / '1', *first), 'second': clips_of(tmp_path / '2', *second)}
    with pytest.raises(DataError, match=message):
        match_clips(Reference.choose(None, None, results), results)


def test_reference_falls_back_when_ground_truth_is_missing(tmp_path):
    gt, lq, result = (clips_of(tmp_path / name, '0_x', '1_x') for name in ('gt', 'lq', 'result'))
    assert Reference.choose(gt, lq, {'m': result}).clips is gt
    assert Reference.choose(None, lq, {'m': result}).clips is lq
    assert Reference.choose(None, lq, {'m': result}).frame_names('a') == ['0_x', '1_x']  # the suffix is preserved
    assert Reference.choose(None, None, {'m': result}).clips is result


@pytest.mark.slow
def test_gpu_capable_metrics_work_without_ground_truth(tmp_path):
    make_clip(tmp_path / 'result' / 'a', 3, (128, 136))
    weights = raft_large(weights=None).state_dict()
    for name in ('weight', 'bias'):
        weights[f'update_block.flow_head.conv2.{name}'] *= 1e-3  # otherwise every pixel would be occluded
    torch.save(weights, tmp_path / 'raft.pth')
    found = [
        EvaluationRun(
            None,
            {'result': ClipReader(tmp_path / 'result')},
            metrics=['flicker', 'sharpness'],
            protocol=Protocol(warping_flow='raft', skip_frames=0),
            networks={'raft': RaftFlow(weights=tmp_path / 'raft.pth')},
            device=device,
            num_workers=0,
        ).run()
        for device in (None, torch.device('cpu'))
    ]
    assert found[0] == found[1]
    assert found[0]['metrics']['flicker']['label'] == 'flicker x1e3 (weights not published)'
    assert found[0]['protocol']['warping_flow'] == 'raft'
