"""Entry point for ``python -m dlvr_plugin.cli``, which is equivalent to ``dlvr``."""

import sys

from dlvr_plugin.cli.main import main

sys.exit(main())
