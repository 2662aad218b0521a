"""The fork server imports this module last, to do the work that every child would otherwise repeat."""

import gc

from dlvr_plugin.cli.main import build_parser

build_parser()  # imports all subcommands
gc.freeze()  # a collection in a child would scan and copy the memory of every module
