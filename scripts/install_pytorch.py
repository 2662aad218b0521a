"""Install the PyTorch build that fits this machine's NVIDIA card and driver, if PyPI's default build does not.

The arguments are passed to ``pip install``. An installed PyTorch is left unchanged.
"""

import importlib.util
import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))  # the plugin is not installed yet
from dlvr_plugin.core.torch_builds import BUILDS, describe_fix, find_cards, fitting_build


def main() -> None:
    """Install the build, or print why the GPU will not be used."""
    if importlib.util.find_spec('torch') or not (cards := find_cards()):
        return
    if (build := fitting_build(cards)) is None:
        print(f'WARNING: {describe_fix(cards)} The plugin will run on the CPU.', file=sys.stderr)
    elif build != BUILDS[0] or sys.platform == 'win32':  # PyPI's build for Windows has no GPU support
        fit = 'this GPU and its driver' if cards[0].capability else 'this driver, but no card before the GTX 900 series'
        print(f'Installing the CUDA {build.cuda} build of PyTorch, which fits {fit}.', flush=True)
        # From other configured sources, pip could take another build, or a torchvision that does not match.
        only_index = os.environ | dict.fromkeys(('PIP_EXTRA_INDEX_URL', 'PIP_FIND_LINKS'), ' ')  # it ignores ''
        if subprocess.call(
            [sys.executable, '-m', 'pip', 'install', *sys.argv[1:], *build.pip_arguments], env=only_index
        ):
            print(
                f"WARNING: That failed, and PyPI's build will only use the CPU. {describe_fix(cards)}", file=sys.stderr
            )


if __name__ == '__main__':
    main()
