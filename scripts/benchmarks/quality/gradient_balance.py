"""Compare the gradients of Real-ESRGAN's VGG loss, L1 and the learned loss, on batches of the Real-ESRGAN option file.

The photographs are scikit-image's. The generator stays fixed while the loss network T trains.
"""

import argparse
import tempfile
from pathlib import Path
from typing import Any

import torch
import yaml
from torch import Tensor
from torch.utils.data import default_collate

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.data.clips.images import write_image
from dlvr_plugin.data.preparation.demo_clips import load_photograph
from dlvr_plugin.tools.engine.bundled_models import find_model
from dlvr_plugin.tools.engine.model_files import load_generator

OPTIONS = Path(__file__).parents[3] / 'options/train/RealESRGAN/train_realesrgan_x4plus_LearnedLoss.yml'
PHOTOS = ('astronaut', 'chelsea', 'coffee', 'motorcycle')
TRAINING_BATCHES, MEASURED_BATCHES, T_STEPS = 16, 5, 200


def make_batches(opt: dict[str, Any], folder: Path) -> list[tuple[Tensor, Tensor]]:
    """Return the inputs (4, 3, 32, 32) and the sharpened targets (4, 3, 128, 128) that the file's model trains on."""
    for name in PHOTOS:
        write_image(folder / f'{name}.png', load_photograph(name)[..., ::-1].copy())
    (listed := folder / 'list.txt').write_text(''.join(f'{name}.png\n' for name in PHOTOS))
    section = opt['datasets']['train'] | {'dataroot_gt': str(folder), 'meta_info': str(listed)}
    dataset = from_basicsr('data').build_dataset(section)
    run = {'num_gpu': 0, 'dist': False, 'is_train': True, 'path': {}, 'gt_size': 128}
    model, batches = from_basicsr('models').build_model(opt | run), []
    for _ in range(TRAINING_BATCHES + MEASURED_BATCHES):
        model.feed_data(default_collate([dataset[index] for index in range(len(PHOTOS))]))
        batches.append((model.lq, model.gt_usm))
    return batches


def main() -> None:
    """Print the ratios of the gradient norms at the weights of each generator."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('models', nargs='+', help='4x single-image models: checkpoints, or names from dlvr models')
    parser.add_argument('--vgg', choices=('vgg16', 'vgg19'), default='vgg19', help='default: vgg19')
    parser.add_argument('--vgg-weights', help="default: download torchvision's")
    args = parser.parse_args()
    apply_patches()
    from_basicsr('utils').set_random_seed(0)
    from_basicsr('archs.vgg_arch').VGG_PRETRAIN_PATH = args.vgg_weights or f'{args.vgg}.pth'
    last = 3 if args.vgg == 'vgg16' else 4
    layers = {'conv1_2': 0.1, 'conv2_2': 0.1, **{f'conv{stage}_{last}': 1 for stage in (3, 4, 5)}}
    vgg = from_basicsr('losses').build_loss({'type': 'PerceptualLoss', 'layer_weights': layers, 'vgg_type': args.vgg})
    opt = yaml.safe_load(OPTIONS.read_bytes())
    with tempfile.TemporaryDirectory() as folder:
        batches = make_batches(opt, Path(folder))
    for name in args.models:
        net, norms = load_generator(find_model(name)).net, []
        learned = LearnedPerceptualLoss()
        pairs = [(net(lq).detach().requires_grad_(), gt) for lq, gt in batches[:TRAINING_BATCHES]]
        for step in range(T_STEPS):
            learned(*pairs[step % len(pairs)])
        for lq, gt in batches[TRAINING_BATCHES:]:
            output = net(lq)
            losses = learned(output, gt), vgg(output, gt)[0], (output - gt).abs().mean()
            gradients = (torch.autograd.grad(each, list(net.parameters()), retain_graph=True) for each in losses)
            norms.append([torch.nn.utils.get_total_norm(each) for each in gradients])
        ours, *others = torch.tensor(norms).T
        for label, ratio in zip(('VGG', 'L1'), (each / ours for each in others), strict=True):
            print(f'{name}: {label} / learned: median {ratio.median():.3g}, {ratio.min():.3g} to {ratio.max():.3g}')


if __name__ == '__main__':
    main()
