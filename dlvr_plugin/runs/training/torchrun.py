"""torchrun for ``scripts/dist_train.sh``: it forwards all stop signals, and then exits without a traceback."""

import os
import signal
import sys

from torch.distributed import run
from torch.distributed.elastic.multiprocessing.api import SignalException


def main() -> int:
    """Run torchrun with this program's arguments. After a stop signal, return 128 plus its number."""
    # A worker finishes its iteration or validation clip before it saves. By default, it is killed after 30 seconds.
    os.environ.setdefault('TORCH_ELASTIC_SHUTDOWN_TIMEOUT', '600')
    args = run.parse_args(sys.argv[1:])
    # By default, the signals that clusters send before a time limit kill torchrun. Older versions have no such option.
    if hasattr(args, 'signals_to_handle') and hasattr(signal, 'SIGUSR1'):
        args.signals_to_handle += ',SIGUSR1,SIGUSR2'
    try:
        run.run(args)
    except SignalException as stop:
        return 128 + stop.sigval
    return 0


if __name__ == '__main__':
    sys.exit(main())
