"""``dlvr register``: load the plugin automatically whenever a program in this environment imports BasicSR."""

import argparse
import os
import site
import sys
import sysconfig
from pathlib import Path
from typing import Any


def add_parser(commands: Any) -> None:
    """Add the ``register`` subcommand to the ``dlvr`` parser."""
    parser = commands.add_parser(
        'register',
        help="make BasicSR's unmodified train.py and test.py load the plugin",
        description='Install an import hook in this Python environment that loads the plugin whenever a program '
        'imports BasicSR. Other programs are not affected. Set DLVR_REGISTER=0 to disable it for one command.',
    )
    parser.set_defaults(needs_basicsr=lambda args: False)  # removing the hook must work even if BasicSR is broken
    action = parser.add_mutually_exclusive_group()
    action.add_argument('--remove', action='store_true', help='uninstall the import hook')
    action.add_argument(
        '--status', action='store_true', help='print whether the import hook is installed, without changing anything'
    )


def run(args: argparse.Namespace) -> int:
    """Install or remove the import hook that loads the plugin, and print whether it is installed."""
    from dlvr_plugin.basicsr_integration.hook_files import hook_state, install_hook, remove_hook

    folders = _site_folders()
    folders = [each for each in folders if hook_state(each) != 'not registered'] or folders[:1]
    try:
        for folder in folders:
            if args.remove:
                remove_hook(folder)
            elif not args.status:
                install_hook(folder)
    except OSError as error:
        advice = '' if isinstance(error, FileExistsError) else ' Use a virtual environment that you can write to.'
        sys.stderr.write(f'ERROR: {str(error).rstrip(".")}.{advice}\n')
        return 1
    state = hook_state(folder)
    meaning = {
        'registered': 'Programs that import BasicSR now load the plugin. Undo this with dlvr register --remove.',
        'outdated': 'The import hook is from another version of the plugin. Run dlvr register to update it.',
        'not registered': "BasicSR's scripts load it only if they import it. To change this, run dlvr register.",
    }[state]
    sys.stdout.write(f'dlvr_plugin is {state} in {folder}. {meaning}\n')
    return 0


def _site_folders() -> list[Path]:
    """Return the folders whose ``.pth`` files Python reads, starting with the one that pip would use for the plugin."""
    shared, own = Path(sysconfig.get_path('purelib')), Path(site.getusersitepackages())
    if not site.ENABLE_USER_SITE:
        return [shared]
    return [own, shared] if any(own.glob('dlvr[_-]plugin[-.]*')) or not os.access(shared, os.W_OK) else [shared, own]
