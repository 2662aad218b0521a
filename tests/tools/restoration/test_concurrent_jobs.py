"""Tests of a second command that starts while a job for the same output is running."""

from pathlib import Path

import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration import pipeline
from dlvr_plugin.tools.restoration.journal import RestoreJournal
from dlvr_plugin.tools.video_writing import encoder
from tests.cli.restore_files import assert_same_results, write_model, write_video

OTHER_SETTINGS = ['--force', '--outscale', '2']


@pytest.fixture
def run_both(tmp_path, monkeypatch):
    """Return a function that runs a second job before the first calls a method, and returns both exit codes."""
    monkeypatch.chdir(tmp_path)
    model, source = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), write_video(tmp_path / 'film.mp4', (6,))
    words = ['restore', source, '--model', model, '--segment', '2', '--write', 'both', '-o']
    assert main([*words, 'alone.mp4']) == 0

    def run(method, flags, owner=RestoreJournal, when=lambda *_: True):
        original, codes = getattr(owner, method), []

        def after_second_job(*args):
            if when(*args):
                monkeypatch.setattr(owner, method, original)
                codes.append(main([*words, 'out.mp4', *flags]))
            return original(*args)

        monkeypatch.setattr(owner, method, after_second_job)
        return main([*words, 'out.mp4']), *codes

    return run


@pytest.mark.parametrize(
    ('method', 'flags', 'codes'),
    [
        ('lock', [], (1, 0)),
        ('lock', ['--share', '2/3'], (0, 0)),
        ('check_pending', OTHER_SETTINGS, (0, 1)),
        ('lock', OTHER_SETTINGS, (0, 1)),  # between two segments, neither is locked
    ],
)
def test_second_job_leaves_the_result_intact(run_both, host_log, method, flags, codes):
    assert run_both(method, flags) == codes
    assert sum('InUseError' in line for line in host_log) == sum(codes)
    assert_same_results(Path('alone.mp4'), Path('out.mp4'))
    assert not list(Path().glob('.*'))


def test_job_does_not_assemble_the_segments_of_a_job_with_other_settings(run_both, host_log):
    assert run_both('_finish', [*OTHER_SETTINGS, '--share', '2/3'], pipeline) == (1, 0)
    assert 'restarted' in host_log[-1]
    assert not Path('out.mp4').exists()


@pytest.mark.slow
def test_rejected_job_on_several_devices_keeps_the_partial_segment_of_the_first(run_both):
    assert run_both('rename', ['--devices', 'cpu,cpu'], encoder, lambda _, path: path.stem == '000000') == (0, 1)
    assert_same_results(Path('alone.mp4'), Path('out.mp4'))
