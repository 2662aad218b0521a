"""Install BasicSR 1.4.2 on Python 3.13 or later, where a plain ``pip install`` fails to build it.

BasicSR's setup.py reads its version from ``locals()`` after calling ``exec``, which no longer works in Python 3.13.
This script patches ``exec`` and ``locals`` for the duration of the build. BasicSR itself runs on all these versions.
If PyTorch is installed, the script also runs on older versions, because an isolated build would download it again.
"""

import importlib.util
import os
import subprocess
import sys
import tempfile
from pathlib import Path

PATCH = '''
import builtins
import sys

execute, found = builtins.exec, {}


def run(code, *spaces, **more):
    """Run ``exec``. If no namespace is given, capture the defined names so that ``locals`` returns them."""
    if spaces or more:
        return execute(code, *spaces, **more)
    return execute(code, sys._getframe(1).f_globals, found)


builtins.exec, builtins.locals = run, lambda: {**found, **sys._getframe(1).f_locals}
'''


def main() -> None:
    """Build and install BasicSR if the workaround is needed. Its dependencies are installed with the plugin."""
    if sys.version_info < (3, 13) and (importlib.util.find_spec('basicsr') or not importlib.util.find_spec('torch')):
        return
    pip = [sys.executable, '-m', 'pip', 'install', '-qq']
    subprocess.run([*pip, 'setuptools<82', 'wheel'], check=True)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, 'sitecustomize.py').write_text(PATCH, encoding='utf-8')
        environment = {**os.environ, 'PYTHONPATH': folder}
        subprocess.run([*pip, '--no-build-isolation', '--no-deps', 'basicsr==1.4.2'], check=True, env=environment)


if __name__ == '__main__':
    main()
