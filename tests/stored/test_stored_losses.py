"""The modules and states that each release has saved with ``make_losses.py`` give the values that it computed."""

import io
import lzma
import pickle

import pytest
import torch

from dlvr_plugin import archs, losses
from tests.stored.make_losses import FOLDER, values

RELEASES = sorted(each.name.removesuffix('.pickle.xz') for each in FOLDER.iterdir())

pytestmark = [pytest.mark.parametrize('release', RELEASES), pytest.mark.filterwarnings('error::FutureWarning')]


@pytest.fixture(autouse=True)
def _unforced(monkeypatch):
    monkeypatch.delenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', raising=False)  # the commands of earlier tests set it


def entries(release):
    with lzma.open(FOLDER / f'{release}.pickle.xz') as file:
        return pickle.load(file)


def load(content):
    return torch.load(io.BytesIO(content), weights_only=False)


def test_pickled_modules_continue_with_the_values_of_their_release(release):
    for entry in entries(release):
        found = load(entry['pickle'])
        found = [found.item()] if entry['name'] == 'result' else values(entry['name'], found)
        assert found == pytest.approx(entry['values'], rel=1e-3), (entry['name'], entry.get('arguments'))


def test_states_continue_with_the_recipe_and_values_of_their_release(release):
    for entry in entries(release):
        if (arguments := entry.get('arguments')) is not None:
            module = getattr(archs if entry['name'] == 'LossNetT' else losses, entry['name'])(**arguments)
            module.load_state_dict(load(entry['state']))
            assert values(entry['name'], module) == pytest.approx(entry['values'], rel=1e-3), (entry['name'], arguments)
            assert entry['recipe'] in (None, getattr(module, 'recipe', None))
