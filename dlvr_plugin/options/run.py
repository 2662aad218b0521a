"""The schema of a complete option file, including the top-level keys and the ``path``, ``val`` and ``logger`` keys."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Annotated, Any, Literal

from dlvr_plugin.core.choices import GeneratorType
from dlvr_plugin.core.declarations import ANOTHER_ORDER, FREE, NOT_NEGATIVE, FolderName, OnResume, Range
from dlvr_plugin.core.mistakes import Check
from dlvr_plugin.core.registries import MODEL_REGISTRY
from dlvr_plugin.options.basicsr_classes import ModelOptions, datasets, declared_of, models, options_of
from dlvr_plugin.options.registered import is_of_basicsr, metrics, networks, once_a_registry
from dlvr_plugin.options.run_options import RunOptions, ValidationOptions
from dlvr_plugin.options.sections import COUNT, TEXT, Option, Section, Variants, section, section_of

_NETWORKS = {'g': 'generator G', 'd': 'discriminator', 't': 'loss network T'}
# Top-level keys from older option files that BasicSR no longer uses.
_NO_LONGER_READ = ('suffix', 'crop_border', 'save_img', 'gpu_ids', 'set_CUDA_VISIBLE_DEVICES')
_OTHER_MODEL = OnResume('refused', 'the training state belongs to a different model')
_OTHER_NETWORK = OnResume('refused', 'the saved weights belong to a different network')
_OTHER_SCALE = OnResume('refused', 'the networks were trained for a different scale')
_OTHER_SEED = OnResume(note='if no seed is set, the saved seed is used')
_FREE = ('name', 'imports', 'allow', 'find_unused_parameters', 'dist_params', 'path', 'val', 'logger')
_NUM_GPU = Annotated[int, NOT_NEGATIVE] | Literal['auto']
_PORT = Annotated[int, Range(minimum=1, maximum=65535)]
# NumPy requires 32-bit seeds. The limit leaves room for the offsets that ranks and workers add.
_SEED = Annotated[int, Range(minimum=0, maximum=2**32 - 2**20)]


@once_a_registry
def run_options(is_train: bool) -> Variants:
    """Return the schema of all options for a training run or a test."""
    phase = 'training' if is_train else 'test'
    sections: dict[str, Section | Variants] = {}
    for name, model in sorted(MODEL_REGISTRY):
        if hasattr(model, 'host_models'):
            sections[name] = _over_host(model, f'{phase}.{name}.over', is_train)
        else:
            sections[name] = _top_level(name, options_of(name), is_train)
    renamed = {'BasicVSRModel': 'BasicSR renamed it to VideoRecurrentModel.'}
    doc = 'class name of the model'
    return Variants(phase, sections, doc, key='model_type', refused=renamed, on_resume=_OTHER_MODEL)


def _over_host(model: Any, name: str, is_train: bool) -> Variants:
    hosts, refused = model.host_models()
    letters, own = declared_of(model)
    over = {}
    for host in hosts:
        known = options_of(host)
        read = replace(known, networks=(*known.networks, *letters), train={**known.train, **(own or {})})
        over[host] = _top_level(f'{model.__name__} over {host}', read, is_train)
    doc = 'BasicSR model class that trains the generator'
    variants = Variants(name, over, doc, key='host_model', refused=refused, on_resume=_OTHER_MODEL)
    doc = 'input and output layout of the generator; ~ infers it from the host model'
    return variants.with_options({'generator_type': Option(GeneratorType | None, doc, on_resume=_OTHER_MODEL)})


def _top_level(name: str, model: ModelOptions, is_train: bool) -> Section:
    """Return the top-level schema for one model class. ``name`` identifies the model in error messages."""
    options = {
        'name': Option(FolderName, 'name of the run and its output folder', is_required=True),
        'imports': Option(list[TEXT] | None, 'modules or Python files that register custom classes'),
        'allow': Option(list[Check] | None, 'checks that do not stop the run, because their finding is intended'),
        'num_gpu': Option(
            _NUM_GPU, 'number of GPUs; 0 uses the CPU, auto uses all GPUs', is_required=True, on_resume=ANOTHER_ORDER
        ),
        'scale': Option(
            COUNT, 'upscaling factor from low-quality to ground-truth frames', default=1, on_resume=_OTHER_SCALE
        ),
        'manual_seed': Option(_SEED | None, 'random seed; ~ picks one at random', on_resume=_OTHER_SEED),
        'find_unused_parameters': Option(bool, 'whether DDP searches for parameters that receive no gradient'),
        'dist_params': section(_DIST_PARAMS, 'distributed training settings', or_nothing=True),
        'datasets': section(_datasets(is_train), 'training, validation and test sets', is_required=True),
        'path': section(_path(name, model), 'checkpoints to load and output folders', is_required=True),
        'train': section(_train(name, model), 'training settings', is_required=is_train),
        'val': section(
            _val(name, model, is_train), 'validation and test settings', or_nothing=is_train, is_required=not is_train
        ),
        'logger': section(_logger(), 'logging and checkpoint settings', is_required=is_train),
    }
    options.update({name: replace(options[name], on_resume=FREE) for name in _FREE})
    if is_train:
        doc = 'whether to use slower deterministic algorithms, which make single-GPU runs bit-exact'
        options['deterministic'] = Option(bool, doc, default=False)
    network = section(_trained_networks(), 'a network', on_resume=_OTHER_NETWORK)
    for letter in model.networks:
        doc = _NETWORKS.get(letter, network.doc)
        options[f'network_{letter}'] = replace(network, doc=doc, is_required=is_train or letter == 'g')
    others = (*(f'network_{letter}' for letter in _NETWORKS), 'host_model', 'generator_type')
    return Section(
        options,
        {} if model.is_known else {r'network_\w+': network},
        is_open=not model.is_known,
        elsewhere=dict.fromkeys(others, f'{name} does not use this option. Remove it or change model_type.'),
        unread=_unread(name, model, ['network_d'], options)
        | dict.fromkeys(_NO_LONGER_READ if model.is_known else (), ''),
    )


def _unread(name: str, model: ModelOptions, keys: Iterable[str], options: Iterable[str]) -> dict[str, str]:
    """Map each option that a built-in BasicSR model ignores to the model's name, for use in unused-option warnings.

    Returns an empty dict for all other models.
    """
    is_one = model.is_known and name in MODEL_REGISTRY and is_of_basicsr(MODEL_REGISTRY.get(name))
    return dict.fromkeys(sorted(set(keys) - set(options)), name) if is_one else {}


@once_a_registry
def _trained_networks() -> Variants:
    """Return the network option schemas, allowing ``*_path`` options to change when training is resumed.

    Changing these paths is safe because a resumed run loads all weights from its own checkpoint.
    """
    sections = {}
    for name, found in networks().sections.items():
        files = {key: each for key, each in found.merged().options.items() if key.endswith('_path')}
        sections[name] = found.with_options({key: replace(each, on_resume=FREE) for key, each in files.items()})
    return replace(networks(), sections=sections)


_FREEZE_G = Option(
    Literal['all_but_reconstruction'] | str | list[str] | None,
    'generator layers that are never trained: a list of names, which may contain *, or all_but_reconstruction',
    on_resume=OnResume(note='layers that stay trainable keep their optimizer state'),
)
_FREEZE_NORM_G = Option(
    bool | None,
    "whether the generator's normalization layers keep their running statistics; ~ is true if it is pretrained",
)
_DIST_PARAMS = Section(
    {
        'backend': Option(Literal['nccl', 'gloo'], 'distributed backend; gloo is always used without a GPU'),
        'port': Option(_PORT, 'port of the master process for --launcher slurm; by default, each job gets its own'),
    }
)


def _datasets(is_train: bool) -> Section:
    evaluation = section(datasets('val'), 'a validation or test set', on_resume=FREE)
    if not is_train:
        sets = {'test': evaluation, 'val': evaluation}
        return Section(sets, {r'(test|val)_\w+': evaluation}, name='datasets.test')
    training_set = section(datasets('train'), 'the training set', is_required=True)
    validation_set = replace(evaluation, doc='a validation set')
    return Section({'train': training_set, 'val': validation_set}, {r'val_\w+': evaluation}, name='datasets.training')


def _path(name: str, model: ModelOptions) -> Section:
    """Return the schema of the ``path`` section.

    Unknown keys are rejected, because BasicSR would treat them as output folders and create them.
    """
    options = {
        'resume_state': Option(TEXT | None, 'training state to resume from'),
        'experiments_root': Option(TEXT | None, 'parent folder for the outputs of training runs'),
        'results_root': Option(TEXT | None, 'parent folder for test results'),
        'ignore_resume_networks': Option(list[TEXT] | None, 'networks whose checkpoints are not loaded when resuming'),
    }
    of_a_network = {
        'pretrain_network': Option(TEXT | None, 'path to the pretrained weights'),
        'strict_load': Option(bool, 'whether the checkpoint must match the network exactly'),
        'param_key': Option(TEXT | None, 'key of the weights in the checkpoint; ~ for a plain state dict'),
    }
    for letter in model.networks:
        for prefix, option in of_a_network.items():
            if (prefix, letter) != ('strict_load', 't'):  # T is always loaded strictly
                doc = f'{_NETWORKS.get(letter, "a network")}: {option.doc}'
                options[f'{prefix}_{letter}'] = replace(option, doc=doc)
    patterns = {rf'{prefix}_\w+': option for prefix, option in of_a_network.items()}
    letters = ''.join(model.networks) if model.is_known else 'any'
    moved = {f'pretrain_model_{letter}': f'BasicSR renamed it to pretrain_network_{letter}.' for letter in 'gd'}
    if model.is_known and 't' not in model.networks:
        moved['pretrain_network_t'] = 'This model has no network_t. To load the T of a loss, set path in that loss.'
    unread = _unread(name, model, [f'{prefix}_d' for prefix in of_a_network], options)
    return Section(options, {} if model.is_known else patterns, elsewhere=moved, unread=unread, name=f'path.{letters}')


@once_a_registry
def _keys_of_train() -> Mapping[str, bool]:
    """Return a mapping from each known ``train`` option to whether any built-in BasicSR model uses that option."""
    found = {key: True for options in models().values() for key in options.train}
    for _, model in MODEL_REGISTRY:
        found |= {key: False for key in declared_of(model)[1] or {} if key not in found}
    return found


def _train(name: str, model: ModelOptions) -> Section:
    loop = section_of(RunOptions, skip=('keep_last',) if 't' in model.networks else ('keep_last', 'grad_clip_t'))
    has_host = 't' in model.networks
    elsewhere = {
        key: f'{name} does not use this option. Remove it or change {"host_model" if has_host else "model_type"}.'
        for key in _keys_of_train().keys() - model.train.keys()
    }
    if 'fix_flow' in model.train:
        elsewhere['fix_iter'] = 'BasicSR renamed this option to fix_flow.'
    return Section(
        {**loop.options, 'freeze_g': _FREEZE_G, 'freeze_norm_g': _FREEZE_NORM_G, **model.train},
        is_open=not model.is_known,
        elsewhere=elsewhere,
        unread=_unread(name, model, [key for key, is_host in _keys_of_train().items() if is_host], model.train),
        note=model.note,
        name=f'train.{name.replace(" ", ".")}',
    )


def _val(name: str, model: ModelOptions, is_train: bool) -> Section:
    basicsr_keys = {key for other in models().values() for key in other.val}
    phase, reader = 'training' if is_train else 'test', ''.join(f'.{key}' for key in model.val)
    each = Section({}, {r'.+': section(metrics(), 'settings for one metric; the key is used as its name in the logs')})
    return Section(
        {
            'val_freq': Option(COUNT, 'validation interval in iterations', is_required=is_train),
            'save_img': Option(bool, 'whether to save restored frames', is_required=True),
            'suffix': Option(FolderName | None, 'file name suffix for saved frames; ~ uses the run name'),
            'metrics': section(each, 'metrics to compute', or_nothing=True),
            **section_of(ValidationOptions).options,
            **model.val,
        },
        is_open=not model.is_known,
        unread=_unread(name, model, basicsr_keys, model.val),
        name=f'val.{phase}{reader if model.is_known else ".any"}',
    )


def _logger() -> Section:
    wandb = Section(
        {
            'project': Option(TEXT | None, 'Weights & Biases project name; ~ disables Weights & Biases logging'),
            'resume_id': Option(TEXT | None, 'ID of the Weights & Biases run to resume'),
        }
    )
    return Section(
        {
            'print_freq': Option(COUNT, 'logging interval in iterations', is_required=True),
            'save_checkpoint_freq': Option(COUNT, 'checkpoint interval in iterations', is_required=True),
            'use_tb_logger': Option(bool, 'whether to write TensorBoard logs', is_required=True),
            'wandb': section(wandb, 'Weights & Biases logging settings', or_nothing=True),
            'keep_last': section_of(RunOptions).options['keep_last'],
        },
        name='logger',
    )
