"""Tests for ``dlvr restore``: outputs, resuming interrupted jobs, and error messages."""

import os
import random
import re
import shutil
import signal
import sys
import time

import av
import cv2
import numpy as np
import pytest
import torch
from spandrel.architectures.SPAN import SPAN

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.images import read_profile, to_srgb, write_png
from dlvr_plugin.data.video.reader import read_frames as read_video_frames
from dlvr_plugin.tools.engine.engine import Engine, to_image
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint
from tests.cli.restore_files import (
    assert_same_results,
    assert_same_video,
    decoded,
    leftovers,
    read_frames,
    write_frames,
    write_model,
    write_video,
)
from tests.data.clips.color_profiles import SWAPPED
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.data.video.flashes import clicks, write_flashes
from tests.forkserver import CONTEXT
from tests.helpers import write_options
from tests.tools.engine.restoring import restored
from tests.tools.restoration.videos import NETWORKS, moving_images, tiny_generator


def test_default_output_is_written_next_to_the_input(tmp_path):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_video(tmp_path / 'film.mkv', [4])
    write_frames(tmp_path / 'frames', moving_images(2))
    for words in (['film.mkv'], ['film.mkv', '--outscale', '1.5'], ['frames', '--outscale', '1']):
        assert main(['restore', str(tmp_path / words[0]), *words[1:], '--model', model]) == 0
    made = {path.name for path in tmp_path.iterdir()} - {'net_g.pth', 'film.mkv', 'frames'}
    scale = tiny_generator('SRVGGNetCompact').spec.scale
    assert made == {f'film_x{scale}.mkv', 'film_x1.5.mkv', 'frames_restored'}


@pytest.mark.parametrize('name', NETWORKS)
def test_restored_frames_match_direct_inference_output(tmp_path, name):
    images = moving_images(9)
    model, source = write_model(tmp_path / 'net_g.pth', name), write_frames(tmp_path / 'in', images)
    assert main(['restore', source, '--model', model, '-o', str(tmp_path / 'out'), '--segment', '3']) == 0
    expected = [to_image(frame) for frame in restored(Engine(tiny_generator(name)), images).split(1)]
    found = read_frames(tmp_path / 'out')
    assert len(found) == 9
    assert all(np.array_equal(one, other) for one, other in zip(found, expected, strict=True))
    assert leftovers(tmp_path) == []


@pytest.mark.parametrize('name', ['EDVR', 'FRNet'])
def test_video_scenes_are_restored_independently(tmp_path, name):
    model, source = write_model(tmp_path / 'net_g.pth', name), write_video(tmp_path / 'in.mp4', (7, 5))
    out = tmp_path / 'out.mkv'
    words = ['restore', source, '--model', model, '-o', str(out), '--segment', '4', '--quality', 'lossless']
    assert main([*words, '--codec', 'x264', '--pixel-format', 'yuv444p', '--write', 'both']) == 0
    images = [image for _, image in decoded(source)]
    expected = restored(Engine(tiny_generator(name)), images, scenes=[0, 7, 12])
    frames = [cv2.imread(str(path))[..., ::-1] for path in sorted((tmp_path / 'out').iterdir())]
    assert all(np.array_equal(one, to_image(other)) for one, other in zip(frames, expected.split(1), strict=True))
    video = [image.astype(int) for _, image in decoded(out)]
    assert max(np.abs(one - other).max() for one, other in zip(video, frames, strict=True)) <= 3  # 8-bit Y'CbCr
    assert leftovers(tmp_path) == []


def test_icc_profile_is_kept_for_frames_and_converted_to_srgb_for_video(tmp_path):
    model, red = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), np.zeros((32, 48, 3), np.uint8)
    red[..., 0] = 200
    for index in range(2):
        (tmp_path / 'in').mkdir(exist_ok=True)
        write_png(tmp_path / f'in/{index}.png', red[..., ::-1], profile=SWAPPED)
    words = ['restore', str(tmp_path / 'in'), '--model', model, '-o', str(tmp_path / 'out.mp4'), '--write', 'both']
    assert main(words) == 0
    frame = cv2.imread(str(tmp_path / 'out/0.png'))[..., ::-1]
    assert read_profile(tmp_path / 'out/0.png') == SWAPPED
    difference = decoded(tmp_path / 'out.mp4')[0][1].astype(int) - to_srgb(frame, SWAPPED)
    assert np.abs(difference.mean((0, 1))).max() < 3


def test_dropped_alpha_channel_logs_a_warning(tmp_path, host_log):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    ffmpeg(
        '-f',
        'lavfi',
        '-i',
        'color=red@0.5:size=48x32:duration=0.08,format=rgba',
        '-c:v',
        'qtrle',
        str(tmp_path / 'in.mov'),
    )
    assert main(['restore', str(tmp_path / 'in.mov'), '--model', model]) == 0
    assert any('in.mov' in line and 'alpha channel' in line for line in host_log)


def test_bit_depth_frame_range_and_outscale_are_applied(tmp_path):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    source = write_frames(tmp_path / 'in', moving_images(6))
    words = ['restore', source, '--model', model, '-o', str(tmp_path / 'out'), '--bits', '16']
    assert main([*words, '--start', '1', '--end', '0.2s', '--outscale', '1.5']) == 0
    found = {path.name: cv2.imread(str(path), cv2.IMREAD_UNCHANGED) for path in (tmp_path / 'out').iterdir()}
    assert {name: (image.dtype, image.shape) for name, image in found.items()} == {
        name: (np.dtype(np.uint16), (48, 72, 3)) for name in ('f1.png', 'f2.png', 'f3.png', 'f4.png')
    }


@pytest.mark.parametrize(
    ('words', 'frames', 'flash'),
    [(['--start', '31', '--end', '2.2s'], 24, 9), (['--end', '20'], 20, 10), (['--start', '55'], 25, 5)],
)
def test_audio_is_trimmed_in_sync_with_the_frames(tmp_path, words, frames, flash):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    source, out = write_flashes(tmp_path / 'in.mkv', 'flac'), tmp_path / 'out.mkv'
    assert main(['restore', str(source), '--model', model, '-o', str(out), *words]) == 0
    restored_frames = list(read_video_frames(out))
    assert len(restored_frames) == frames
    means = [frame.rgb.mean() for frame in restored_frames]
    assert int(np.argmax(means)) == flash
    times = [float(frame.pts * frame.time_base) for frame in restored_frames]
    assert times[0] == 0
    assert clicks(out) == pytest.approx([times[flash]], abs=0.002)


@pytest.mark.parametrize(
    ('words', 'message'),
    [
        (['--tile', 'large'], "--tile .*'large'"),
        (['--start', 'soon'], "'soon'.*position"),
        (['--start', '99'], '--start.* 2 frames'),
        (['--tile', '1'], 'tile size.*overlap'),
        (['--share', '3/2'], '--share.*3/2'),
        (['--devices', 'tpu'], "--devices.*'tpu'"),
        (['--outscale', 'nan'], '--outscale.*nan'),
        (['--segment', '0'], '--segment.*0'),
        (['--fps', '1/0'], "--fps.*'1/0'"),
        (['--model', 'nonsense'], '--model nonsense'),
        (['-o', 'result.avi'], r'result\.avi.*\.mp4'),
        (['-o', 'result.mp4', '--quality', '99'], r'\b99\b.*\b51\b|\b51\b.*\b99\b'),
    ],
)
def test_invalid_arguments_are_rejected(tmp_path, monkeypatch, host_log, words, message):
    monkeypatch.chdir(tmp_path)
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    source = write_frames(tmp_path / 'in', moving_images(2))
    assert main(['restore', source, *([] if '--model' in words else ['--model', model]), *words]) == 1
    assert any(re.search(message, line) for line in host_log)
    assert sorted(path.name for path in tmp_path.iterdir()) == ['in', 'net_g.pth']


def test_unusable_input_and_model_files_are_rejected(tmp_path, host_log):
    source, model = write_video(tmp_path / 'in.mp4', (4,)), write_model(tmp_path / 'net_g.pth', 'FRNet')
    hdr, sound, cut = tmp_path / 'hdr.mkv', tmp_path / 'sound.mp4', tmp_path / 'cut.mp4'
    write_video(hdr, (2,), color_trc=16)  # PQ
    with av.open(str(sound), 'w') as container:
        stream = container.add_stream('aac', rate=48000, layout='mono')
        silence = av.AudioFrame.from_ndarray(np.zeros((1, 1024), np.float32), format='fltp', layout='mono')
        silence.rate = 48000
        container.mux([*stream.encode(silence), *stream.encode(None)])
    cut.write_bytes((tmp_path / 'in.mp4').read_bytes()[:-200])
    loss_network = tmp_path / 'net_t.pth'
    opt = {'name': 'run', 'scale': 4, 'network_t': {'type': 'LossNetT', 'num_feat': 4}}
    write_checkpoint(loss_network, {'params': {}, 'description': describe_network(opt, 'net_t')})
    before = sorted(tmp_path.iterdir())
    for given, network, message in (
        (hdr, model, '--tonemap'),
        (sound, model, 'video stream'),
        (cut, model, 'truncated'),
        (source, str(loss_network), 'loss network'),
        (source, str(tmp_path / 'no.pth'), 'no.pth does not exist'),
    ):
        assert main(['restore', str(given), '--model', network, '-o', str(tmp_path / 'out.mp4')]) == 1
        assert message in host_log[-1]
    assert sorted(tmp_path.iterdir()) == before


def test_existing_output_is_overwritten_only_with_force(tmp_path, host_log):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    source, out = write_frames(tmp_path / 'in', moving_images(2)), tmp_path / 'out'
    words = ['restore', source, '--model', model, '-o', str(out)]
    assert main(words) == 0
    (out / 'notes.txt').write_text('mine')
    assert main(words) == 1
    assert any('already exists' in line for line in host_log)
    assert (out / 'notes.txt').exists()
    assert main([*words, '--force']) == 0
    assert sorted(path.name for path in out.iterdir()) == ['f0.png', 'f1.png', 'notes.txt']
    assert main([*words[:-1], source, '--force']) == 1
    assert any('is the input' in line for line in host_log)


def test_job_split_across_workers_matches_a_single_run(tmp_path, capsys):
    model, source = write_model(tmp_path / 'net_g.pth', 'EDVR'), write_video(tmp_path / 'in.mp4', (8, 4))
    whole, shared = tmp_path / 'whole.mkv', tmp_path / 'shared.mkv'
    words = ['restore', source, '--model', model, '--segment', '3', '-o']
    assert main([*words, str(whole)]) == 0
    assert main([*words, str(shared), '--share', '2/2']) == 0
    assert not shared.exists()
    assert 'segments remain' in capsys.readouterr().out
    assert main([*words, str(shared), '--share', '1/2']) == 0
    assert_same_video(whole, shared)
    assert leftovers(tmp_path) == []


def test_resuming_after_disk_full_error_requires_the_same_options(tmp_path, host_log):
    model, source = write_model(tmp_path / 'net_g.pth', 'FRNet'), write_frames(tmp_path / 'in', moving_images(9))
    words = ['restore', source, '--model', model, '--segment', '3', '-o']
    assert main([*words, str(tmp_path / 'whole.mkv')]) == 0
    resource = pytest.importorskip('resource', reason='requires POSIX resource limits')
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (12_000, limits[1]))
    try:
        assert main([*words, str(tmp_path / 'out.mkv'), '--codec', 'ffv1']) == 1
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert any('.out.mkv.restoring/' in line and 'File too large' in line for line in host_log)
    assert not (tmp_path / 'out.mkv').exists()
    assert main([*words, str(tmp_path / 'out.mkv')]) == 1
    assert any('--codec' in line and 'resume' in line for line in host_log)
    ffv1 = [*words, str(tmp_path / 'out.mkv'), '--codec', 'ffv1']
    assert main([*ffv1, '--segment', '4']) == 1
    assert re.search(r'--segment .*3.*4', host_log[-1])
    write_model(tmp_path / 'net_g.pth', 'STRCNN')
    assert main(ffv1) == 1
    assert 'the model' in host_log[-1]
    write_model(tmp_path / 'net_g.pth', 'FRNet')
    assert main(ffv1) == 0
    assert len(decoded(tmp_path / 'out.mkv')) == 9
    assert leftovers(tmp_path) == []


def run_command(words, log):
    """Run the command in a child process, with its output redirected to a file."""
    with log.open('w') as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # SIGINT is ignored if a script runs the tests with &
    sys.exit(main(words))


@pytest.fixture(scope='module')
def start():
    """Return a function that starts the command in a forked process whose modules are already imported."""

    def start_process(words, log):
        process = CONTEXT.Process(target=run_command, args=(words, log))
        process.start()
        return process

    return start_process


@pytest.mark.slow
def test_repeated_kill_and_resume_gives_identical_output(tmp_path, start):
    model, source = write_model(tmp_path / 'net_g.pth', 'FRNet'), write_video(tmp_path / 'in.mp4', (25, 15))
    whole, killed, log = tmp_path / 'whole.mp4', tmp_path / 'killed.mp4', tmp_path / 'log.txt'
    words = ['restore', source, '--model', model, '--segment', '5', '--write', 'both', '-o']
    for _ in range(2):  # the first run includes lazy imports
        started = time.perf_counter()
        process = start([*words, str(whole), '--force'], log)
        process.join()
        life = time.perf_counter() - started
        assert process.exitcode == 0
    rng, journal = random.Random(0), tmp_path / '.killed.mp4.restoring'
    num_hits, done_at_hits = 0, set()
    for _ in range(50):
        process = start([*words, str(killed)], log)
        process.join(rng.random() * life)
        process.kill()
        process.join()
        if process.exitcode == -signal.SIGKILL:
            num_hits += 1
            done_at_hits.add(len(list(journal.glob('*.done'))))
        else:
            assert process.exitcode == 0, log.read_text()
        if killed.exists() and not (journal / 'plan.json').exists():  # the job finished before the kill, so start over
            assert_same_results(whole, killed)
            killed.unlink()
            shutil.rmtree(killed.with_suffix(''))
        if num_hits >= 10 and len(done_at_hits) > 2:  # the kills hit several stages of the job
            break
    else:
        pytest.fail(f'Only {num_hits} kills hit the job, with {sorted(done_at_hits)} finished segments.')
    assert main([*words, str(killed)]) == 0
    assert_same_results(whole, killed)
    assert leftovers(tmp_path) == []


@pytest.mark.slow
@pytest.mark.parametrize('devices', ['cpu', 'cpu,cpu'])
def test_ctrl_c_saves_progress_and_explains_how_to_resume(tmp_path, monkeypatch, start, devices):
    model, source = write_model(tmp_path / 'net_g.pth', 'EDVR'), write_video(tmp_path / 'in.mp4', (14, 10))
    out, log, journal = tmp_path / 'out.mkv', tmp_path / 'log.txt', tmp_path / '.out.mkv.restoring'
    words = ['restore', source, '--model', model, '--segment', '4', '--devices', devices, '-o']
    process = start([*words, str(out)], log)
    while process.is_alive() and not list(journal.glob('*.done')):
        time.sleep(0.01)
    os.kill(process.pid, signal.SIGINT)
    process.join()
    assert process.exitcode == 130
    assert 'again to resume' in log.read_text()
    assert 'Traceback' not in log.read_text()
    done = {path.name: path.stat().st_mtime_ns for path in journal.glob('*.done')}
    assert done
    assert not out.exists()
    assert not list(journal.glob('.*.partial'))
    monkeypatch.setattr('multiprocessing.get_context', lambda _: CONTEXT)  # the first run has covered spawning
    assert main([*words, str(out)]) == 0
    assert main([*words, str(tmp_path / 'whole.mkv'), '--devices', 'cpu']) == 0
    assert_same_video(tmp_path / 'whole.mkv', out)


def test_checkpoint_without_metadata_falls_back_to_training_options(tmp_path, host_log):
    source, model = write_frames(tmp_path / 'in', moving_images(2)), tmp_path / 'run/models/net_g_1.pth'
    model.parent.mkdir(parents=True)
    torch.save({'params': tiny_generator('FRNet').net.state_dict()}, model)
    words = ['restore', source, '--model', str(model), '-o', str(tmp_path / 'out')]
    assert main(words) == 1
    assert any('net_g_1.pth' in line and '--opt' in line for line in host_log)
    write_options({'name': 'run', 'network_g': NETWORKS['FRNet']}, tmp_path / 'run/run.yml')
    assert main(words) == 0
    assert len(list((tmp_path / 'out').iterdir())) == 2


def test_third_party_model_resumes_after_working_directory_changes(tmp_path, monkeypatch, host_log):
    source, model = write_frames(tmp_path / 'in', moving_images(2)), tmp_path / 'models/shared.pth'
    model.parent.mkdir()
    torch.save(SPAN(num_in_ch=3, num_out_ch=3, feature_channels=16, upscale=2).state_dict(), model)
    (tmp_path / 'compose.yml').write_text('services: {}')  # an unrelated YAML file
    words = ['restore', source, '-o', str(tmp_path / 'out'), '--segment', '1']
    assert main([*words, '--model', str(model), '--share', '1/2']) == 0, host_log[-1]
    monkeypatch.chdir(model.parent)
    assert main([*words, '--model', 'shared.pth', '--share', '2/2']) == 0, host_log[-1]
    assert len(read_frames(tmp_path / 'out')) == 2
