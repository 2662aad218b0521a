"""What a model of the package has begun, it finishes, although its name has passed to another network since."""

from basicsr.utils import get_root_logger

from dlvr_plugin.core.regular_files import hash_file
from dlvr_plugin.inference.bundled_models import EARLIER_MODELS, find_model
from dlvr_plugin.inference.loading import load_generator
from dlvr_plugin.restoration.journal import RestoreJournal, differing, find_work
from dlvr_plugin.restoration.pipeline import VideoRestoration, parameters_of
from dlvr_plugin.restoration.workers import Model


def load_earlier(name: str) -> Model | None:
    """Return the model that a name of ``--model`` meant in earlier versions, None where it means the same."""
    if name not in EARLIER_MODELS:
        return None
    file = find_model(EARLIER_MODELS[name])
    return Model(file, None, load_generator(file))


def model_for(job: VideoRestoration, model: Model, earlier: Model | None) -> Model:
    """Return the earlier model where it has begun a job, so that a video does not change its look halfway."""
    for found, known in find_work(RestoreJournal(job.targets.first), job.source.path):
        # The model first: the other parameters take a pass over the whole input.
        if (
            earlier
            and known.get('model') == hash_file(earlier.file)
            and not differing(known, parameters_of(job, earlier))
        ):
            get_root_logger().info(
                f'{job.source.path}: goes on with the model that began it, now named {earlier.file.stem}. To begin '
                f'anew with {model.file.stem}, remove {found.resolve()}.'
            )
            return earlier
    return model
