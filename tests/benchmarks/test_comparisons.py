"""The parts of the comparison scripts that an experiment's conclusion depends on."""

import re
import sys
from functools import partial
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch
import yaml

from dlvr_plugin.core.errors import DataError
from tests.benchmarks.scripts import QUALITY, import_script
from tests.conftest import make_clip


@pytest.fixture
def judge():
    return import_script('compare_crops')


def test_blind_pairs_are_balanced_and_the_tally_recovers_the_preference(judge, tmp_path):
    levels = {'reference': 100, 'brighter': 200, 'darker': 50}
    methods = {
        name: {str(crop): np.full((8, 8, 3), level, np.uint8) for crop in range(6)} for name, level in levels.items()
    }
    pairs = {f'{number}.png': pair for number, pair in enumerate(judge.blind_pairs(methods, 'reference'))}
    keys = {name: key for name, (_, key) in pairs.items()}
    assert sum(key['left'] == 'brighter' for key in keys.values()) == 3
    answers = tmp_path / 'answers.txt'
    lines = (
        f'{name}: {"Left" if image[-1, 0, 0] > image[-1, -1, 0] else "right"}' for name, (image, _) in pairs.items()
    )
    answers.write_text('\r\n'.join(lines), encoding='utf-8-sig')
    assert judge.tally(answers, keys, 'reference').splitlines() == [
        'brighter against reference: 6 won, 0 lost, 0 tied.',
        'darker against reference: 0 won, 6 lost, 0 tied.',
    ]
    answers.write_text('0.png left\n1.png tie\n')
    assert '10 of 12' in judge.tally(answers, keys, 'reference')
    for wrong in ('0.png both', '99.png left', '0.png left\n0.png left'):
        answers.write_text(wrong)
        with pytest.raises(DataError, match=wrong[:5]):
            judge.tally(answers, keys, 'reference')


def test_table_has_student_intervals_over_runs(judge):
    runs = [dict.fromkeys(judge.DECIMALS, value) for value in (1.0, 2.0, 3.0)]
    assert '| a\\|b | 3 | 2.0000 ± 2.4841 |' in judge.markdown_table({'a|b': runs}, judge.DECIMALS)  # 4.3027 / sqrt(3)


def test_change_has_a_paired_interval_over_crops(judge):
    old = np.random.default_rng(0).uniform(0.1, 0.5, 400)
    assert judge.paired_change(0.8 * old, old) == '-20.0% (-20.0 to -20.0)'
    # The standard error is 0.2 / sqrt(400), which is 1% of the reference.
    change, low, high = map(float, re.findall(r'[+-][\d.]+', judge.paired_change([0.7, 1.1] * 200, [1.0] * 400)))
    assert (change, low, high) == pytest.approx((-10, -11.96, -8.04), abs=0.11)


def test_chroma_noise_ignores_gray_noise(judge):
    noise = np.random.default_rng(0).integers(118, 139, (64, 64, 3), np.uint8)
    assert judge.chroma_noise(noise[..., :1].repeat(3, 2)) == pytest.approx(0, abs=1e-3)
    assert judge.chroma_noise(noise) > 3


def test_color_drift_ignores_noise_and_finds_a_cast(judge):
    color_drift = import_script('artifacts').color_drift
    truth = np.random.default_rng(0).integers(50, 200, (8, 8, 3), np.uint8)
    assert color_drift(truth[::-1], truth) == 0
    assert color_drift(truth - np.uint8([1, 3, 0]), truth) == 3


def test_flat_noise_counts_only_the_flattest_part_of_the_ground_truth(judge):
    rng, truth = np.random.default_rng(0), np.full((96, 96, 3), 128, np.uint8)
    truth[:, 48:] = rng.integers(0, 256, (96, 48, 1))
    checkers = np.indices((96, 96)).sum(0)[..., None] % 2 * 6 - 3
    assert judge.flat_noise(truth, truth) == pytest.approx(0, abs=1e-3)
    assert judge.flat_noise((truth + checkers).clip(0, 255).astype(np.uint8), truth) == pytest.approx(3, rel=0.01)


def test_overshoot_measures_sharpening_and_ignores_new_detail(judge):
    def image(pattern):
        return np.broadcast_to(128 + pattern, (96, 96)).round().astype(np.uint8)[..., None].repeat(3, 2)

    fine, coarse = (20 * np.cos(2 * np.pi * np.arange(96) / period) for period in (3, 12))
    reference = image(fine + coarse)
    assert judge.overshoot(image(1.5 * fine + coarse), reference) == pytest.approx(1.5, abs=0.02)
    assert judge.overshoot(image(fine + 2 * coarse + fine[:, None]), reference) == pytest.approx(1, abs=0.02)
    assert np.isnan(judge.overshoot(reference, image(0 * fine)))


def test_phase_variation_finds_the_pixel_grid_of_the_input(judge):
    noise = np.random.default_rng(0).integers(0, 256, (256, 256, 3), np.uint8)
    assert judge.phase_variation([noise], 4) < 2
    # In blocks of 4x4 pixels, two phases have all the energy, so the deviation equals the mean.
    assert judge.phase_variation([noise.repeat(4, 0).repeat(4, 1)], 4) == pytest.approx(100, abs=0.1)
    assert np.isnan(judge.phase_variation([np.zeros_like(noise)], 4))


def test_crops_alternate_between_the_last_checkpoints_of_all_runs(judge):
    runs = [{1: 'a1', 10: 'a10'}, {10: 'b10'}]
    assert judge.alternate(runs, 'xyz') == {'x': 'a10', 'y': 'b10', 'z': 'a10'}


def test_a_preset_gives_every_run_the_same_degraded_input(judge):
    truths = {'noise': np.random.default_rng(0).integers(0, 256, (128, 128, 3), np.uint8)}
    first, second, clean = (judge.degrade(truths, 4, preset)['noise'] for preset in ('web', 'web', None))
    assert torch.equal(first, second)
    assert first.shape == clean.shape == (1, 3, 32, 32)
    assert not torch.equal(first, clean)


def test_footage_crops_tile_the_center_of_the_video(judge, monkeypatch, tmp_path):
    frame = np.random.default_rng(0).integers(0, 256, (120, 140, 3), np.uint8)
    monkeypatch.setattr(judge, 'read_video', lambda path: iter([frame] * 30))
    a, b, c, d = (each[0, :, 6:-6, 6:-6] for each in judge.read_footage([tmp_path], 4).values())
    tiled = torch.cat((torch.cat((a, b), 2), torch.cat((c, d), 2)), 1)
    assert np.array_equal((255 * tiled).round().permute(1, 2, 0).numpy(), frame[12:108, 22:118, ::-1])
    with pytest.raises(DataError, match='140x120'):
        judge.read_footage([tmp_path], 2)


def test_split_holds_out_the_listed_photographs(judge, tmp_path):
    split = import_script('split_photos').split
    parts = yaml.safe_load((QUALITY / 'photo_split.yml').read_bytes())
    with pytest.raises(DataError, match='missing 48'):
        split(tmp_path, tmp_path / 'out')
    for name in (*parts['val'], *parts['test'], 'other.jpg'):
        cv2.imwrite(str(tmp_path / name), np.zeros((11, 13, 3), np.uint8))
    split(tmp_path, tmp_path / 'out')
    for part, names in (parts | {'train': ['other.jpg']}).items():
        files = [each for each in (tmp_path / 'out' / part).rglob('*') if each.is_file()]
        assert {f'{each.stem}.jpg' for each in files} == set(names)
        assert {cv2.imread(str(each)).shape for each in files} == {(11, 13, 3) if part == 'train' else (8, 12, 3)}


def test_training_time_ignores_a_slow_phase(judge, tmp_path):
    line = '[run] epoch: 0, iter:   1,000, lr: 4e-04 | l_pix: 0.02 | {} s/iter (data 0.060), 5.4 samples/s, 0:10 left\n'
    (tmp_path / 'train_run_1.log').write_text(line.format(0.5) + line.format(9.0))
    (tmp_path / 'train_run_2.log').write_text(line.format(0.6))
    assert judge.training_minutes(tmp_path, 3000) == pytest.approx(30)
    assert np.isnan(judge.training_minutes(tmp_path / 'net_g.pth', 0))


def test_whole_images_uses_the_usual_protocol_and_scores_each_checkpoint_once(judge, tmp_path, monkeypatch, capsys):
    from basicsr.metrics import calculate_psnr
    from basicsr.utils.matlab_functions import imresize

    script, loaded = import_script('compare_images'), []

    def load_model(path, option_file):
        net = torch.nn.Upsample(scale_factor=4)
        net.register_forward_hook(lambda *args: loaded.append(path))
        return SimpleNamespace(generator=SimpleNamespace(net=net))

    monkeypatch.setattr(script, 'load_model', load_model)
    for name in ('DistsDistance', 'LpipsDistance'):
        monkeypatch.setattr(script, name, partial(getattr(script, name), random_weights=True))
    truth = cv2.blur(np.random.default_rng(0).integers(0, 256, (66, 71, 3), np.uint8), (3, 3))
    cv2.imwrite(str(tmp_path / 'a.png'), truth)
    (tmp_path / 'net.pth').write_bytes(b'weights')
    arguments = [f'Nearest={tmp_path / "net.pth"}', '--gt', str(tmp_path), '--out', str(tmp_path / 'out')]
    monkeypatch.setattr(sys, 'argv', ['whole_images.py', *arguments, '--device', 'cpu'])
    assert (script.main(), script.main(), len(loaded)) == (0, 0, 1)
    restored = (255 * imresize(truth[:64, :68] / 255, 1 / 4)).round().repeat(4, 0).repeat(4, 1)
    expected = calculate_psnr(restored, truth[:64, :68], 4, test_y_channel=True)
    assert capsys.readouterr().out.endswith(f'| {expected:.2f} |  |\n')


def test_whole_images_omits_no_image_or_test_set(judge, tmp_path):
    images_by_folder = import_script('compare_images').images_by_folder
    (folder := tmp_path / 'GT').mkdir()
    for name in ('a.PNG', 'b.bmp', '._a.png', 'notes.txt'):
        (folder / name).touch()
    assert images_by_folder([folder]) == {'GT': [folder / 'a.PNG', folder / 'b.bmp']}
    with pytest.raises(DataError, match='named GT'):
        images_by_folder([folder, tmp_path / 'other/GT'])


def test_clip_pairs_show_the_same_place_and_alternate_between_seeds(judge, tmp_path, monkeypatch, capsys):
    script = import_script('compare_clips')
    frames = np.random.default_rng(0).integers(0, 200, (4, 200, 192, 3), np.uint8)
    for name, offset in {'base': 0, 'seed0': 10, 'seed1': 20}.items():
        (tmp_path / name / 'a').mkdir(parents=True)
        for index, frame in enumerate(frames):
            cv2.imwrite(str(tmp_path / f'{name}/a/{index}.png'), frame + offset)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, 'argv', ['judge_clips.py', 'Base=base', 'Ours=seed0', 'Ours=seed1', '--out', 'out'])
    assert script.main() == 0
    differences = {}
    for path in sorted((tmp_path / 'out/pairs').glob('*.png')):
        bottom = cv2.imread(str(path))[-384:].astype(int)
        (differences[path.name],) = np.unique(bottom[:, :384] - bottom[:, -384:])
    assert sorted(map(abs, differences.values())) == [10, 10, 20]
    lines = (f'{name} {"left" if difference > 0 else "right"}\n' for name, difference in differences.items())
    (tmp_path / 'answers.txt').write_text(''.join(lines))
    monkeypatch.setattr(sys, 'argv', [*sys.argv, '--answers', 'answers.txt'])
    assert script.main() == 0
    assert 'Ours against Base: 3 won, 0 lost' in capsys.readouterr().out
    (tmp_path / 'seed1/a/3.png').unlink()
    assert script.main() == 1


def test_cached_scores_follow_the_content_of_metric_weights(judge, tmp_path, monkeypatch):
    monkeypatch.setattr(judge, 'Scorer', lambda alexnet, vgg16: lambda *_: [{'LPIPS': float(alexnet.read_text())}])
    args = SimpleNamespace(out=tmp_path, lpips_weights=tmp_path / 'alex.pth', vgg_weights=None)
    crops = {'a': np.zeros((16, 16, 3), np.uint8)}
    for value in (1, 2):
        args.lpips_weights.write_text(str(value))
        assert judge.score(crops, {'net': crops}, args)['net']['a']['LPIPS'] == value


def test_degraded_input_is_not_reused_for_other_clips(judge, tmp_path):
    quality = import_script('restore_settings')
    make_input = partial(quality.make_input, tmp_path / 'clean', tmp_path / 'input', quality.INPUTS[0])
    for _ in range(2):
        make_clip(tmp_path / 'clean/a', 2, (16, 16))
        make_input()
    make_clip(tmp_path / 'clean/a', 2, (16, 16), seed=1)
    with pytest.raises(DataError, match='other clips'):
        make_input()
