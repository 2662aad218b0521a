"""The whole of an option file: the top level, and the sections that do not depend on classes."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Annotated, Any, Literal

from dlvr_plugin.core.choices import GeneratorType
from dlvr_plugin.core.declarations import ANOTHER_ORDER, FREE, NOT_NEGATIVE, POSITIVE, FolderName, OnResume, Range
from dlvr_plugin.core.registries import MODEL_REGISTRY
from dlvr_plugin.options.basicsr_datasets import datasets
from dlvr_plugin.options.basicsr_models import ModelOptions, declared_of, models, options_of
from dlvr_plugin.options.declare import TEXT, section_of
from dlvr_plugin.options.registered import is_of_host, metrics, networks, once_a_registry
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.options.sections import Option, Section, Variants, section
from dlvr_plugin.options.validation_options import ValidationOptions

_NETWORKS = {'g': 'generator G', 'd': 'discriminator', 't': 'loss network T'}
_COUNT = Annotated[int, POSITIVE]
# Keys at the top of files of BasicSR that it does not read any more.
_NO_LONGER_READ = ('suffix', 'crop_border', 'save_img', 'gpu_ids', 'set_CUDA_VISIBLE_DEVICES')
_OTHER_MODEL = OnResume('refused', 'the state is that of another model')
_OTHER_NETWORK = OnResume('refused', 'the saved weights are those of another network')
_OTHER_SCALE = OnResume('refused', 'the networks have learned another factor')
_OTHER_SEED = OnResume(note='without one, a run keeps that of its state')
_FREE = ('name', 'imports', 'find_unused_parameters', 'dist_params', 'path', 'val', 'logger')
_NUM_GPU = Annotated[int, NOT_NEGATIVE] | Literal['auto']
_PORT = Annotated[int, Range(minimum=1, maximum=65535)]
# NumPy takes seeds of 32 bits, and ranks and workers count up from this one.
_SEED = Annotated[int, Range(minimum=0, maximum=2**32 - 2**20)]


@once_a_registry
def run_options(is_train: bool) -> Variants:
    """Return the description of all options of a training run, or of a test."""
    phase = 'training' if is_train else 'test'
    sections: dict[str, Section | Variants] = {}
    for name, model in sorted(MODEL_REGISTRY):
        if hasattr(model, 'host_models'):
            sections[name] = _over_host(model, f'{phase}.{name}.over', is_train)
        else:
            sections[name] = _top_level(name, options_of(name), is_train)
    renamed = {'BasicVSRModel': 'BasicSR calls it VideoRecurrentModel now.'}
    return Variants(phase, sections, 'class of the model', key='model_type', refused=renamed, on_resume=_OTHER_MODEL)


def _over_host(model: Any, name: str, is_train: bool) -> Variants:
    hosts, refused = model.host_models()
    letters, own = declared_of(model)
    over = {}
    for host in hosts:
        known = options_of(host)
        read = replace(known, networks=(*known.networks, *letters), train={**known.train, **(own or {})})
        over[host] = _top_level(f'{model.__name__} over {host}', read, is_train)
    doc = "the framework's model class that trains G"
    variants = Variants(name, over, doc, key='host_model', refused=refused, on_resume=_OTHER_MODEL)
    doc = 'what G takes and gives; ~ for what its host model says'
    return variants.with_options({'generator_type': Option(GeneratorType | None, doc, on_resume=_OTHER_MODEL)})


def _top_level(name: str, model: ModelOptions, is_train: bool) -> Section:
    """Return the options of a run of one model; the name is what messages call it."""
    options = {
        'name': Option(FolderName, 'name of the run and of its folder', is_required=True),
        'imports': Option(list[TEXT] | None, 'modules, or paths of files, that register classes of your own'),
        'num_gpu': Option(
            _NUM_GPU, 'GPUs to use; 0 for the CPU, auto for all', is_required=True, on_resume=ANOTHER_ORDER
        ),
        'scale': Option(
            _COUNT, 'factor between the sizes of ground truth and low quality', default=1, on_resume=_OTHER_SCALE
        ),
        'manual_seed': Option(_SEED | None, 'seed of all random numbers; ~ draws one', on_resume=_OTHER_SEED),
        'find_unused_parameters': Option(bool, 'whether processes look for weights without gradient'),
        'dist_params': section(_DIST_PARAMS, 'how processes find one another', or_nothing=True),
        'datasets': section(_datasets(is_train), 'training, validation and test sets', is_required=True),
        'path': section(_path(name, model), 'files to load', is_required=True),
        'train': section(_train(name, model), 'the training', is_required=is_train),
        'val': section(
            _val(name, model, is_train), 'validation and tests', or_nothing=is_train, is_required=not is_train
        ),
        'logger': section(_logger(), 'what is logged and saved', is_required=is_train),
    }
    options.update({name: replace(options[name], on_resume=FREE) for name in _FREE})
    if is_train:
        doc = 'whether a run on one GPU repeats itself bit for bit, by slower operators'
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
        elsewhere=dict.fromkeys(others, f'{name} does not read it. Remove it, or choose the model_type that does.'),
        unread=_unread(name, model, ['network_d', *_NO_LONGER_READ], options),
    )


def _unread(name: str, model: ModelOptions, keys: Iterable[str], options: Iterable[str]) -> dict[str, str]:
    """Return those keys of BasicSR's models that one of them does not read; files of other models are not BasicSR's."""
    is_one = model.is_known and name in MODEL_REGISTRY and is_of_host(MODEL_REGISTRY.get(name))
    return dict.fromkeys(sorted(set(keys) - set(options)), name) if is_one else {}


@once_a_registry
def _trained_networks() -> Variants:
    """Return the sections of networks whose weights a resumed run has, whatever files they began with."""
    sections = {}
    for name, found in networks().sections.items():
        files = {key: each for key, each in found.merged().options.items() if key.endswith('_path')}
        sections[name] = found.with_options({key: replace(each, on_resume=FREE) for key, each in files.items()})
    return replace(networks(), sections=sections)


_DIST_PARAMS = Section(
    {
        'backend': Option(Literal['nccl', 'gloo'], 'how processes talk; without a GPU always gloo'),
        'port': Option(_PORT, 'port of the first process, with --launcher slurm'),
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
    """Return the section ``path``; the host makes a folder of every other key."""
    options = {
        'resume_state': Option(TEXT | None, 'training state to go on from'),
        'experiments_root': Option(TEXT | None, 'folder that contains the folders of training runs'),
        'results_root': Option(TEXT | None, 'folder that contains the folders of tests'),
        'ignore_resume_networks': Option(list[TEXT] | None, 'networks that resuming does not load'),
    }
    of_a_network = {
        'pretrain_network': Option(TEXT | None, 'weights to start from'),
        'strict_load': Option(bool, 'whether the weights must be those of the network, all of them'),
        'param_key': Option(TEXT | None, 'key of the weights in the file; ~ where the file is the weights'),
    }
    for letter in model.networks:
        for prefix, option in of_a_network.items():
            if (prefix, letter) != ('strict_load', 't'):  # T is always loaded so
                doc = f'{_NETWORKS.get(letter, "a network")}: {option.doc}'
                options[f'{prefix}_{letter}'] = replace(option, doc=doc)
    patterns = {rf'{prefix}_\w+': option for prefix, option in of_a_network.items()}
    letters = ''.join(model.networks) if model.is_known else 'any'
    renamed = {f'pretrain_model_{letter}': f'BasicSR calls it pretrain_network_{letter} now.' for letter in 'gd'}
    unread = _unread(name, model, [f'{prefix}_d' for prefix in of_a_network], options)
    return Section(
        options, {} if model.is_known else patterns, elsewhere=renamed, unread=unread, name=f'path.{letters}'
    )


@once_a_registry
def _keys_of_train() -> Mapping[str, bool]:
    """Return the keys of ``train`` that any model reads, and whether one of BasicSR does."""
    found = {key: True for options in models().values() for key in options.train}
    for _, model in MODEL_REGISTRY:
        found |= {key: False for key in declared_of(model)[1] or {} if key not in found}
    return found


def _train(name: str, model: ModelOptions) -> Section:
    loop = section_of(RunOptions, skip=('keep_last',) if 't' in model.networks else ('keep_last', 'grad_clip_t'))
    elsewhere = {
        key: f'{name} does not read it. Remove it, or choose the model_type that does.'
        for key in _keys_of_train().keys() - model.train.keys()
    }
    if 'fix_flow' in model.train:
        elsewhere['fix_iter'] = 'BasicSR calls it fix_flow now.'
    return Section(
        {**loop.options, **model.train},
        is_open=not model.is_known,
        elsewhere=elsewhere,
        unread=_unread(name, model, [key for key, is_host in _keys_of_train().items() if is_host], model.train),
        note=model.note,
        name=f'train.{name.replace(" ", ".")}',
    )


def _val(name: str, model: ModelOptions, is_train: bool) -> Section:
    of_framework = {key for other in models().values() for key in other.val}
    phase, reader = 'training' if is_train else 'test', ''.join(f'.{key}' for key in model.val)
    each = Section({}, {r'.+': section(metrics(), 'a metric, by the name it has in logs')})
    return Section(
        {
            'val_freq': Option(_COUNT, 'iterations between two validations', is_required=is_train),
            'save_img': Option(bool, 'whether to save restored frames', is_required=True),
            'suffix': Option(FolderName | None, 'of the names of saved frames; ~ for the name of the run'),
            'metrics': section(each, 'what to measure', or_nothing=True),
            **section_of(ValidationOptions).options,
            **model.val,
        },
        is_open=not model.is_known,
        unread=_unread(name, model, of_framework, model.val),
        name=f'val.{phase}{reader if model.is_known else ".any"}',
    )


def _logger() -> Section:
    wandb = Section(
        {
            'project': Option(TEXT | None, 'project at Weights & Biases; ~ for none'),
            'resume_id': Option(TEXT | None, 'run to go on with'),
        }
    )
    return Section(
        {
            'print_freq': Option(_COUNT, 'iterations between two lines of the log', is_required=True),
            'save_checkpoint_freq': Option(_COUNT, 'iterations between two checkpoints', is_required=True),
            'use_tb_logger': Option(bool, 'whether to log for TensorBoard', is_required=True),
            'wandb': section(wandb, 'Weights & Biases', or_nothing=True),
            'keep_last': section_of(RunOptions).options['keep_last'],
        },
        name='logger',
    )
