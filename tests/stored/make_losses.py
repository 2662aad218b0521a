"""Create the archive of pickled modules and loss states for ``test_stored_losses.py``.

Run this script with the code of the release to archive:

    PYTHONPATH=CHECKOUT python tests/stored/make_losses.py

Only run it for a new release. The archives of earlier releases must never change.
"""

import inspect
import io
import lzma
import pickle
import tempfile
from dataclasses import replace
from pathlib import Path

import torch

import dlvr_plugin
from dlvr_plugin import archs, losses
from dlvr_plugin.method.recipes.builtin import RECIPES

FOLDER = Path(__file__).resolve().parent / 'losses'
NETWORK_T = {'num_feat': [2, 3, 4, 5], 'num_feat_classifier': 2}
LEARNED = [{}, {'layers': [2, 3]}, *({'recipe': each} for each in ('backbone', 'texture', 'pointwise'))]
FROZEN = ('DiscriminativeSpaceLoss', 'ContentMatchingLoss', 'RelationMatchingLoss')


def inputs(name):
    """Return an output that requires a gradient, and its ground truth."""
    random = torch.Generator().manual_seed(0)
    target = torch.rand(1, 3, 3, 40, 40, generator=random)
    output = (target + 0.1 * torch.randn(target.shape, generator=random)).requires_grad_()
    return (output[:, 1], target[:, 1]) if name in ('AmplitudeLoss', 'AntialiasingLoss') else (output, target)


def values(name, module):
    """Return the results of two calls. A loss that learns takes a step between them."""
    torch.manual_seed(0)  # for the random shift of a frozen T
    if name == 'LossNetT':
        return [each.detach().square().mean().item() for each in module.extract(inputs(name)[1])]
    results = [module(*inputs(name)) for _ in range(2)]
    return [(each[0] if isinstance(each, tuple) else each).item() for each in results]


def _shrink(module):
    """Repeat the first values of each large tensor, so that the archive compresses well."""
    for name, value in (state := module.state_dict()).items():
        if value.numel() > 101 and 'stem' not in name:  # the stem identifies the backbone
            state[name] = value.flatten()[:101].repeat(value.numel() // 101 + 1)[: value.numel()].view_as(value)
    module.load_state_dict(state)


def _modules(folder):
    yield 'LossNetT', NETWORK_T, (net_t := archs.LossNetT(**NETWORK_T))
    torch.save({'params': net_t.state_dict()}, path := folder / 'net_t.pth')
    for name in FROZEN:
        if hasattr(losses, name):
            yield name, None, getattr(losses, name)(path=str(path), network_t={'type': 'LossNetT', **NETWORK_T})
    if 'train_t' in inspect.signature(losses.DiscriminativeSpaceLoss).parameters:
        arguments = {'train_t': True, 'network_t': {'type': 'LossNetT', **NETWORK_T}}
        yield 'DiscriminativeSpaceLoss', arguments, losses.DiscriminativeSpaceLoss(**arguments)
    for name in ('HuberLoss', 'AmplitudeLoss', 'AntialiasingLoss', 'WarpingLoss'):
        if hasattr(losses, name):
            yield name, {}, getattr(losses, name)()
    if hasattr(losses, 'CombinedLoss'):
        yield 'CombinedLoss', None, losses.CombinedLoss(losses=[{'type': 'HuberLoss'}])
    for arguments in LEARNED if hasattr(losses, 'LearnedPerceptualLoss') else ():
        annotation = inspect.signature(losses.LearnedPerceptualLoss).parameters.get('recipe')
        if 'recipe' not in arguments or (annotation and arguments['recipe'] in str(annotation.annotation)):
            module = losses.LearnedPerceptualLoss(**arguments)
            values('LearnedPerceptualLoss', module)
            _shrink(module)
            yield 'LearnedPerceptualLoss', arguments, module
    for recipe in RECIPES.values():  # the pickle of a custom recipe names its functions
        module = losses.LearnedPerceptualLoss(recipe=replace(recipe, name='custom'))
        _shrink(module)
        yield 'LearnedPerceptualLoss', None, module


def _saved(value):
    torch.save(value, file := io.BytesIO())
    return file.getvalue()


if __name__ == '__main__':
    torch.manual_seed(0)
    entries = []
    with tempfile.TemporaryDirectory() as folder:
        for name, arguments, module in _modules(Path(folder)):
            entry = {'name': name, 'arguments': arguments, 'pickle': _saved(module)}
            entry |= {'state': _saved(module.state_dict()), 'recipe': getattr(module, 'recipe', None)}
            entries.append(entry | {'values': values(name, module)})
    if hasattr(losses, 'LearnedPerceptualLoss'):  # a training loop may store the last value of its loss
        result = losses.LearnedPerceptualLoss()(*inputs('')).detach()
        entries.append({'name': 'result', 'pickle': _saved(result), 'values': [result.item()]})
    FOLDER.mkdir(exist_ok=True)
    with lzma.open(FOLDER / f'{dlvr_plugin.__version__}.pickle.xz', 'xb') as file:
        pickle.dump(entries, file)
