"""Distill the first four stages of a ResNet-18 into the bundled backbone of ``LearnedPerceptualLoss``.

The student has one residual block per stage instead of two, and starts from the teacher's first blocks. It regresses
the teacher's features on pairs of a real and a degraded or restored crop. The loss matches the difference between two
such images, so the student also regresses that difference. An interrupted run resumes from OUTPUT.state.

Source: The teacher is timm's resnet18.a1_in1k (Apache-2.0; Wightman et al., arXiv:2110.00476).
"""

import argparse
import random
import sys
from collections.abc import Sequence
from pathlib import Path

import cv2
import numpy as np
import torch
import torch.nn.functional as F
import yaml
from torch import Tensor, nn
from torchvision.models.resnet import BasicBlock, ResNet

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.images import decode_image
from dlvr_plugin.ops.resize import bicubic_downsample
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.weights.checkpoint import checkpoint_bytes, read_checkpoint, read_weights, write_checkpoint

MANIFEST = Path(__file__).parents[1] / 'benchmarks' / 'quality' / 'clean_photos.yml'
SHIPPABLE = ('CC0', 'Unsplash License', 'BSD-2-Clause')  # these licenses put no terms on the weights but credit
_MEAN, _STD = torch.tensor([0.485, 0.456, 0.406]).view(3, 1, 1), torch.tensor([0.229, 0.224, 0.225]).view(3, 1, 1)
_SIZE, _PAIRS, _LR = 96, 6, 3e-3  # crop size in pixels, pairs per step, and peak learning rate

Pair = tuple[np.ndarray, np.ndarray]


def shippable_photos(folder: Path, part: str) -> list[np.ndarray]:
    """Return the RGB photographs of one part of the benchmark whose license allows shipping weights."""
    sources = yaml.safe_load(MANIFEST.read_bytes())['sources']
    paths = [
        folder / part / f'{name}_{Path(file).stem}.png'
        for name, source in sources.items()
        if source['license'] in SHIPPABLE
        for file in source['files'].get(part, ())
    ]
    if missing := [path for path in paths if not path.is_file()]:
        raise DataError(f'{missing[0]} is missing. Run python scripts/benchmarks/quality/clean_photos.py {folder}.')
    return [decode_image(path.read_bytes(), str(path))[..., ::-1].copy() for path in paths]


@torch.no_grad()
def restored_pairs(photos: Sequence[np.ndarray], restorer: nn.Module, count: int, rng: random.Random) -> list[Pair]:
    """Return crops at random scales, each with its restoration after downscaling by 4."""
    pairs, side = [], _SIZE + 32
    for _ in progress_bar(range(count), desc='Restoring', unit='crop'):
        photo = rng.choice(photos)
        span = min(round(side * 6 ** (rng.random() ** 2)), *photo.shape[:2])
        top, left = (rng.randint(0, each - span) for each in photo.shape[:2])
        crop = cv2.resize(photo[top : top + span, left : left + span], (side, side), interpolation=cv2.INTER_AREA)
        restored = restorer(bicubic_downsample(_tensor(crop)[None], 4))[0].clamp(0, 1)
        pairs.append((crop, (255 * restored).round().byte().permute(1, 2, 0).contiguous().numpy()))
    return pairs


def sample(pair: Pair, rng: random.Random) -> Tensor:
    """Return a real crop and a faulty copy (2, 3, h, w), with the same random geometry and colors."""
    real, fake = pair
    if (kind := rng.random()) < 0.1:
        fake = cv2.imdecode(cv2.imencode('.jpg', real, (cv2.IMWRITE_JPEG_QUALITY, rng.randint(10, 70)))[1], 1)
    elif kind < 0.2:
        fake = cv2.GaussianBlur(real, (0, 0), rng.uniform(0.5, 2.5), sigmaY=rng.uniform(0.5, 2.5))
    top, left = (rng.randint(0, each - _SIZE) for each in real.shape[:2])
    both = torch.stack([_tensor(each[top : top + _SIZE, left : left + _SIZE]) for each in (real, fake)])
    if rng.random() < 0.5:  # a generator that is trained with a perceptual loss adds misplaced detail
        detail = (both[0] - both[1]).roll((rng.randint(-3, 3), rng.randint(-3, 3)), (1, 2))
        both[1] += rng.uniform(0.3, 1) * detail
    if rng.random() < 0.2:
        both[rng.randrange(2)] += rng.uniform(0, 0.04) * torch.randn(rng.choice((1, 3)), _SIZE, _SIZE)
    if rng.random() < 0.5:
        gains = torch.tensor([rng.uniform(0.8, 1.25) for _ in range(3)]).view(3, 1, 1) * rng.uniform(0.7, 1.3)
        both = both.lerp(both.mean(1, keepdim=True), min(rng.uniform(-0.6, 1.2), 1))[:, rng.sample(range(3), 3)] * gains
    return both.rot90(rng.randrange(4), (2, 3)).flip([3] * rng.randrange(2)).clamp(0, 1)


def _tensor(image: np.ndarray) -> Tensor:
    return torch.from_numpy(image).permute(2, 0, 1) / 255


def resnet(blocks: int, teacher: dict[str, Tensor]) -> ResNet:
    """Return the stem and three layers of a ResNet, with the teacher's weights for the first blocks of each layer."""
    net = ResNet(BasicBlock, [blocks, blocks, blocks, 1])
    del net.layer4, net.fc
    net.load_state_dict({name: teacher[name] for name in net.state_dict()})
    return net.to(memory_format=torch.channels_last).eval()


def errors(student: ResNet, teacher: ResNet, pairs: Sequence[Tensor]) -> Tensor:
    """Return the unexplained variance (3, 2) of each layer's features, and of their difference within a pair."""
    with torch.no_grad():  # both networks have the teacher's stem
        images = ((torch.cat(tuple(pairs)) - _MEAN) / _STD).contiguous(memory_format=torch.channels_last)
        found = wanted = teacher.maxpool(teacher.bn1(teacher.conv1(images)).relu_())
    rows = []
    for layer in ('layer1', 'layer2', 'layer3'):
        found, wanted = getattr(student, layer)(found), getattr(teacher, layer)(wanted)
        change = wanted[::2] - wanted[1::2]
        rows += [
            F.mse_loss(found, wanted) / (wanted - wanted.mean((0, 2, 3), keepdim=True)).square().mean(),
            F.mse_loss(found[::2] - found[1::2], change) / change.square().mean(),
        ]
    return torch.stack(rows).view(3, 2)


def distill(args: argparse.Namespace) -> None:
    """Train the student, print its error on held-out photographs, and save it."""
    weights, rng = read_weights(args.teacher), random.Random(0)
    teacher, student = resnet(2, weights).requires_grad_(False), resnet(1, weights)
    restorer = load_model(args.restorer, option_file=args.opt).generator.net
    held_out = [sample(each, rng) for each in restored_pairs(shippable_photos(args.photos, 'val'), restorer, 48, rng)]
    pairs = restored_pairs(shippable_photos(args.photos, 'train'), restorer, args.crops, rng)
    optimizer = torch.optim.AdamW(student.parameters(), _LR, betas=(0.9, 0.99), fused=True)
    state_file, start = args.output.with_name(f'{args.output.name}.state'), 0
    settings = {name: str(getattr(args, name)) for name in ('photos', 'teacher', 'restorer', 'crops', 'steps')}
    if state_file.exists():
        state = read_checkpoint(state_file)
        if state.get('settings') != settings:
            raise DataError(
                f'{state_file} belongs to a run with the arguments {state.get("settings")}, not {settings}. Restore '
                'them, or choose another output file.'
            )
        student.load_state_dict(state['student'])
        optimizer.load_state_dict(state['optimizer'])
        start = state['step']
    for step in progress_bar(range(start + 1, args.steps + 1), desc='Distilling', unit='step'):
        rng.seed(step), torch.manual_seed(step)
        # The last steps use the running statistics, because the bundled network has them folded into its weights.
        student.train(step < 0.7 * args.steps)
        optimizer.param_groups[0]['lr'] = _LR * min(step / 100, 1 - (step - 1) / args.steps)
        optimizer.zero_grad()
        errors(student, teacher, [sample(rng.choice(pairs), rng) for _ in range(_PAIRS)]).sum().backward()
        nn.utils.clip_grad_norm_(student.parameters(), 1.0)
        optimizer.step()
        if step % 500 == 0 or step == args.steps:
            state = {'student': student.state_dict(), 'optimizer': optimizer.state_dict(), 'step': step}
            write_checkpoint(state_file, state | {'settings': settings})
            with torch.no_grad():
                left = errors(student.eval(), teacher, held_out).numpy().round(3).T
            print(f'Step {step}: unexplained variance {left[0]}, and {left[1]} of differences.', flush=True)
    # Half precision is enough for the kernels, but not for the variances of batch norm.
    saved = {k: v.contiguous().half() if v.dim() == 4 else v for k, v in student.state_dict().items() if v.dim()}
    write_outputs({args.output: checkpoint_bytes(saved)})


def main() -> int:
    """Parse the arguments and run the distillation."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    models = Path('experiments/pretrained_models')
    parser.add_argument('photos', type=Path, help='output folder of scripts/benchmarks/quality/clean_photos.py')
    parser.add_argument('output', type=Path, help='file for the weights, such as bundled_backbone.pth')
    parser.add_argument('--teacher', type=Path, default=models / 'resnet18.pth', help='ResNet-18 weights')
    parser.add_argument('--restorer', type=Path, default=models / 'pcarn_m_l1_x4.pth', help='a 4x single-image model')
    parser.add_argument('--opt', type=Path, default=Path('options/published/train_PCARN_clean.yml'), help='its options')
    parser.add_argument('--crops', type=int, default=3000, help='number of restored crops (default: 3000)')
    parser.add_argument('--steps', type=int, default=6000, help='number of training steps (default: 6000)')
    args = parser.parse_args()
    return exit_code_of(lambda: distill(args))


if __name__ == '__main__':
    sys.exit(main())
