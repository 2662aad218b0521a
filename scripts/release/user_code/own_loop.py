"""A training script with its own loop, two training sets, and a learning rate that follows the validation's result."""

from pathlib import Path
from typing import Any

from basicsr.data import build_dataloader, build_dataset
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel
from basicsr.utils import get_root_logger, make_exp_dirs, set_random_seed
from basicsr.utils.options import parse_options
from basicsr.utils.registry import MODEL_REGISTRY


@MODEL_REGISTRY.register()
class ScoringModel(SRModel):
    """Its validation has an additional argument before ``save_img``, and a result."""

    def validation(self, loader: Any, step: int, tb_logger: Any, metric: str, save_img: bool = False) -> float:
        """Validate, and return the value of one metric."""
        super().validation(loader, step, tb_logger, save_img)
        return float(self.metric_results[metric])


def main() -> None:
    """Alternate between the training sets, and validate after each pair of batches."""
    opt, _ = parse_options(root_path=str(Path.cwd()), is_train=True)
    make_exp_dirs(opt=opt)
    get_root_logger(log_file='train.log')
    loaders = {
        key: build_dataloader(dataset=build_dataset(dataset_opt=each), dataset_opt=each, num_gpu=0)
        for key, each in opt['datasets'].items()
    }
    model, step = build_model(opt=opt), 0
    set_random_seed(0)  # a loss network's initial weights consume random numbers, as docs/patches.md lists
    for batches in zip(loaders['train_1'], loaders['train_2'], strict=True):
        for batch in batches:
            step += 1
            model.feed_data(batch)
            model.optimize_parameters(current_iter=step)
        psnr = model.validation(loaders['val'], step, None, 'psnr', True)
        model.optimizer_g.param_groups[0]['lr'] = 0.1 / psnr
    model.save(epoch=0, current_iter=step)


main()
