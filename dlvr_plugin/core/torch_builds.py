"""Chooses the PyTorch build for the NVIDIA cards and their driver. It also runs before PyTorch is installed.

Source: RELEASE.md of pytorch/pytorch, and NVIDIA's "CUDA Compatibility" guide (minor version compatibility).
"""

import functools
import importlib.util
import platform
import re
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from dlvr_plugin.core.platforms import format_command


class Card(NamedTuple):
    """An NVIDIA GPU, with the major version of its driver and its compute capability, if they are known."""

    driver: int | None
    capability: float | None


class Build(NamedTuple):
    """A CUDA build of PyTorch, with its oldest driver and its range of compute capabilities."""

    cuda: str
    driver: int
    oldest: float
    newest: float

    def supports(self, card: Card) -> bool:
        """Return True unless a known property of the card or of this Python rules the build out."""
        is_arm = platform.machine() == 'aarch64'
        if _is_jetson() and (self.cuda, card.capability) != _THOR:
            return False
        if self.cuda == '11.8' and (is_arm or sys.version_info >= (3, 14)):  # its last release is PyTorch 2.7
            return False
        has_kernels = card.capability is None or (8.0 if is_arm else self.oldest) <= card.capability <= self.newest
        return has_kernels and (card.driver is None or card.driver >= self.driver)

    @property
    def pip_arguments(self) -> list[str]:
        """The arguments of ``pip install``."""
        url = f'https://download.pytorch.org/whl/cu{self.cuda.replace(".", "")}'
        return ['torch', 'torchvision', '--index-url', url]


# Ordered by their latest PyTorch release. On Linux, PyPI's build has the limits of the first.
BUILDS = (
    Build('13.0', 580, 7.5, float('inf')),
    Build('12.6', 525, 5.0, 9.0),
    Build('12.8', 525, 7.5, 12.1),
    Build('11.8', 450, 5.0, 9.0),
)
_THOR = ('13.0', 11.0)  # the only Jetson that the standard build for aarch64 supports (pytorch/pytorch#164471)


def _is_jetson() -> bool:
    return 'tegra' in platform.release()


@functools.cache
def find_cards() -> list[Card]:
    """Return the cards that ``nvidia-smi`` lists, or none if it is missing or fails."""
    for fields in ('driver_version,compute_cap', 'driver_version'):  # old drivers reject the second field
        with suppress(OSError, subprocess.SubprocessError):
            command = ['nvidia-smi', f'--query-gpu={fields}', '--format=csv,noheader']
            text = subprocess.run(command, capture_output=True, check=True, errors='replace', timeout=20).stdout
            if rows := re.findall(r'^(\d+)\.[\d.]+(?:, *(\d+\.\d))?', text, re.MULTILINE):
                return [Card(int(driver), float(capability) if capability else None) for driver, capability in rows]
    return []


def fitting_build(cards: Sequence[Card]) -> Build | None:
    """Return the latest build that supports all cards, or else the newest card. Return None if there is none."""
    groups = cards, [max(cards, key=lambda card: card.capability or 0)]
    return next((build for group in groups for build in BUILDS if all(map(build.supports, group))), None)


def describe_fix(cards: Sequence[Card]) -> str:
    """Return the commands that install the fitting build in this environment, or the reason why no build fits."""
    if build := fitting_build(cards):
        commands = [['pip', 'uninstall', '-y', 'torch', 'torchvision'], ['pip', 'install', *build.pip_arguments]]
        commands[:0] = [] if importlib.util.find_spec('pip') else [['ensurepip']]  # as in the environments of uv
        lines = [format_command(sys.executable, '-m', *words) for words in commands]
        hint = ' (in PowerShell, start each line with &)' * lines[0].startswith('"')
        return '\n  '.join([f'To install the CUDA {build.cuda} build, run{hint}:', *lines]) + '\n'
    if _is_jetson():
        return "On a Jetson, install NVIDIA's PyTorch build for your JetPack version."
    if build := fitting_build([card._replace(driver=None) for card in cards]):
        return (
            f'No supported PyTorch build runs on NVIDIA driver {cards[0].driver}. Update it to {build.driver} or later.'
        )
    return f'No supported PyTorch build runs on a GPU of compute capability {cards[0].capability}. Use a newer GPU.'
