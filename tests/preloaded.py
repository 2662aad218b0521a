"""The fork server imports this module last, to do the work that every child would otherwise repeat."""

import gc

from dlvr_plugin.cli.main import build_parser
from dlvr_plugin.options.run import run_options

build_parser()  # imports all subcommands
for is_train in (True, False):
    run_options(is_train)
gc.freeze()  # a collection in a child would scan and copy the memory of every module
