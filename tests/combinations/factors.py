"""The features that are combined, and the option file of a combination. A new safeguard or option is added here."""

import random
from typing import NamedTuple

import covertable

TOTAL_ITER, PERIOD = 6, 2  # of saving and validation
FACTORS = {
    'method': ['stock', 'paper', 'frozen', 'learning', 'learned', 'adversarial'],
    'generator': ['window', 'recurrent', 'image'],
    'per_sequence': [False, True],
    'combined': [False, True],
    'precision': ['fp32', 'bf16', 'fp16'],
    'ema': [False, True],
    'freezing': [False, True],
    'clipping': [False, True],
    'keep_last': [False, True],
    'keep_best': [False, True],
    'own_loop': [False, True],
    'event': ['none', 'overflow', 'nan_sample', 'signal', 'kill', 'failed_save', 'failed_validation'],
    'continuation': ['same_entry', 'other_entry', 'from_stock', 'other_precision'],
    'devices': ['cpu', 'gpu', 'two_ranks'],
    'entry': ['script', 'dlvr'],
}
_EDVR = {'num_feat': 4, 'num_frame': 3, 'deformable_groups': 1, 'num_extract_block': 1, 'num_reconstruct_block': 1}
_GENERATORS = {  # the model, the network, and a layer to freeze
    'window': ('EDVRModel', {'type': 'EDVR', **_EDVR}, 'conv_first'),
    'recurrent': ('VideoRecurrentModel', {'type': 'RRN', 'num_feat': 4, 'num_block': 1}, 'conv_first'),
    'image': ('SRModel', {'type': 'NormNet'}, 'head'),
}
_LOSS_NETWORK = {'type': 'LossNetT', 'num_feat': [4, 4, 4, 4], 'num_feat_classifier': 4}
_PER_SEQUENCE = {'bn_statistics': 'per_sequence'}
_LOSSES = {
    'frozen': {'type': 'DiscriminativeSpaceLoss'},
    'learning': {'type': 'DiscriminativeSpaceLoss', 'train_t': True, 'network_t': _LOSS_NETWORK, 'lr': 1e-3},
    'learned': {'type': 'LearnedPerceptualLoss'},
}


class Combination(NamedTuple):
    method: str
    generator: str
    per_sequence: bool
    combined: bool
    precision: str
    ema: bool
    freezing: bool
    clipping: bool
    keep_last: bool
    keep_best: bool
    own_loop: bool
    event: str
    continuation: str
    devices: str
    entry: str

    def __str__(self):
        return '-'.join(name if value is True else value for name, value in self._asdict().items() if value)


def _is_supported(row):
    """``val.keep_best`` is rejected for the custom loop of a video model, which runs as it is."""
    return not (row['own_loop'] and row['keep_best'] and row['generator'] != 'image')


def pairwise():
    """Return combinations that contain every pair of values, and the triples that have caused bugs."""
    constraint = {'operator': 'fn', 'requires': ['own_loop', 'keep_best', 'generator'], 'evaluate': _is_supported}
    presets = [
        {'method': 'paper', 'generator': 'window', 'precision': 'fp16', 'event': 'overflow', 'entry': 'script'},
        {'generator': 'image', 'own_loop': True, 'event': 'none'},
        {'precision': 'fp16', 'continuation': 'from_stock', 'entry': 'script', 'devices': 'cpu'},
        # A pair with per_sequence only counts if the method has a T.
        {'method': 'paper', 'per_sequence': True, 'generator': 'recurrent', 'devices': 'two_ranks'},
        {'method': 'paper', 'per_sequence': True, 'precision': 'fp16', 'devices': 'gpu'},
        {'method': 'paper', 'per_sequence': True, 'precision': 'bf16', 'generator': 'window'},
        # A nested T must be resumed and synchronized.
        {'method': 'learned', 'combined': True, 'devices': 'two_ranks', 'event': 'signal'},
    ]
    return [Combination(**row) for row in covertable.make(FACTORS, constraints=[constraint], presets=presets)]


def at_random(count):
    """Return the first ``count`` combinations of a fixed random sequence."""
    generator, rows = random.Random(0), []
    while len(rows) < count:
        if _is_supported(row := {name: generator.choice(values) for name, values in FACTORS.items()}):
            rows.append(Combination(**row))
    return rows


def options_of(case, shared, validation=None):
    """Return the options of a run on the files in ``shared``. It validates on the clips in ``validation``, if given."""
    host, network, layer = _GENERATORS[case.generator]
    host, has_t = f'Own{host}' if case.own_loop else host, case.method in ('paper', 'adversarial')
    data = {'name': 'clips', 'type': 'ClipDataset', 'gt_size': 32, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 2}
    data |= {'num_frame': 1 if case.generator == 'image' and not has_t else 3, **_roots(shared)}
    data['io_backend'] = {'type': 'disk'}
    has_relation = case.method in ('frozen', 'learning') and case.generator == 'window'
    has_window = has_t or has_relation or case.generator == 'recurrent'
    train = {
        'optim_g': {'type': 'Adam', 'lr': 1e-3},
        'scheduler': {'type': 'CosineAnnealingRestartLR', 'periods': [20], 'restart_weights': [1], 'eta_min': 0},
        'total_iter': TOTAL_ITER,
        'pixel_opt': {'type': 'L1Loss' if case.method in ('stock', 'learned') else 'HuberLoss'},
    }
    opt = {'name': 'run', 'model_type': host, 'scale': 4, 'num_gpu': int(case.devices == 'gpu'), 'manual_seed': 0}
    opt |= {'imports': [str(shared / 'combined_classes.py')], 'network_g': network, 'path': {}, 'train': train}
    opt['datasets'] = {'train': {**data, 'gt_frames': 'all' if has_window else 'middle'}}
    opt['logger'] = {'print_freq': 1, 'save_checkpoint_freq': PERIOD, 'use_tb_logger': False}
    if has_t:
        model = 'DiscriminativeSpaceModel' if case.method == 'paper' else 'AdversarialModel'
        opt |= {'model_type': model, 'host_model': host, 'network_t': _LOSS_NETWORK}
        train |= {'optim_t': {'type': 'Adam', 'lr': 1e-3}, 'init_t_iters': 1}
        if case.per_sequence:  # as in the paper's option files
            opt['network_t'] = {**_LOSS_NETWORK, 'color_init_scale': 0.2}
            train['discriminative_opt' if case.method == 'paper' else 'adversarial_opt'] = _PER_SEQUENCE
    chosen = {
        'perceptual_opt': _LOSSES.get(case.method),
        'amp': case.precision != 'fp32' and case.precision,
        'ema_decay': case.ema and 0.9,  # the same kind of average for every total_iter of these runs
        'freeze_g': case.freezing and [layer],
        'grad_clip_g': case.clipping and 1e-3,
        'grad_clip_t': case.clipping and has_t and 1e-2,
    }
    train |= {key: value for key, value in chosen.items() if value}
    if case.combined:  # all losses in one option
        entries = [train.pop(key) for key in ('pixel_opt', 'perceptual_opt') if key in train]
        train['pixel_opt'] = {'type': 'CombinedLoss', 'losses': entries}
    opt['logger'] |= {'keep_last': 1} if case.keep_last else {}
    if validation:
        length = {'window': 3, 'recurrent': -1, 'image': 1}[case.generator]
        opt['datasets']['val'] = {'name': 'clips', 'type': 'ClipTestDataset', 'num_frame': length, **_roots(validation)}
        metrics = {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}
        opt['val'] = {'val_freq': PERIOD, 'save_img': False, 'metrics': metrics}
        opt['val'] |= {'keep_best': 'psnr'} if case.keep_best else {}
    return opt


def _roots(folder):
    return {'dataroot_gt': str(folder / 'GT'), 'dataroot_lq': str(folder / 'X4')}
