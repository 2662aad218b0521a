"""A test script with its own loop, which builds the model before the data."""

from pathlib import Path

import stateful_network  # noqa: F401
from basicsr.data import build_dataloader, build_dataset
from basicsr.models import build_model
from basicsr.utils import get_root_logger
from basicsr.utils.options import parse_options


def main() -> None:
    """Score each dataset, and save its frames."""
    opt, _ = parse_options(str(Path.cwd()), is_train=False)
    get_root_logger(log_file='test.log')
    model = build_model(opt)
    for each in opt['datasets'].values():
        loader = build_dataloader(build_dataset(each), each, num_gpu=0)
        model.validation(dataloader=loader, current_iter=opt['name'], tb_logger=None, save_img=True)


main()
