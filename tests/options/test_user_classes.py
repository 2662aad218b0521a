"""Custom classes are loaded before validation, can be trained, and are validated like the plugin's classes."""

import re

import pytest
import torch
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin import train as train_command
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.options.yaml_reader import dotted
from dlvr_plugin.runs.checks.option_values import find_problems
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint
from tests.cli.restore_files import read_frames, write_frames
from tests.helpers import as_host_model, tiny_options, write_options
from tests.own_classes import own_classes, use_own_classes  # noqa: F401
from tests.tools.restoration.videos import moving_images

pytestmark = pytest.mark.usefixtures('own_classes')


@pytest.fixture
def opt(clip_root):
    return use_own_classes(as_host_model(tiny_options(clip_root)))


@pytest.mark.parametrize('way', ['flag', 'key', 'name'])
def test_training_works_with_custom_arch_loss_model_and_dataset(opt, own_classes, tmp_path, monkeypatch, host_log, way):  # noqa: F811
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    flags = []
    if way == 'flag':
        flags = ['--import', str(own_classes)]
    elif way == 'key':
        opt['imports'] = [str(own_classes)]
    else:
        opt['imports'] = ['my_classes']
        monkeypatch.syspath_prepend(str(own_classes.parent))
    path = write_options(opt, tmp_path / 'mine.yml')
    assert train_command.main(['-opt', str(path), *flags]) == 0, host_log[-1]
    assert any(re.search(f'(?i)loaded.*{re.escape(str(own_classes))}', line) for line in host_log)
    weights = torch.load(tmp_path / 'experiments/tiny/models/net_g_latest.pth', weights_only=True)['params']
    assert weights['layers.0.weight'].shape == (4, 3, 3, 3)


def test_single_image_model_error_suggests_setting_num_frame(opt, own_classes, tmp_path, monkeypatch, host_log):  # noqa: F811
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    own_classes.write_text(own_classes.read_text().replace('clip[:, clip.shape[1] // 2]', 'clip'))
    path = write_options(opt, tmp_path / 'mine.yml')
    assert train_command.main(['-opt', str(path), '--import', str(own_classes)]) == 1
    assert 'single' in host_log[-1]
    assert 'num_frame: 1' in host_log[-1]


@pytest.mark.parametrize('way', ['flag', 'key', pytest.param('workers', marks=pytest.mark.slow)])
def test_restore_command_works_with_custom_arch(own_classes, tmp_path, way, host_log):  # noqa: F811
    own_classes.write_text(
        f'{own_classes.read_text()}\nfrom dlvr_plugin.archs import ArchSpec\n'
        "MyNet.spec = ArchSpec(takes='window', gives='frame', num_frame=3, scale='upscale')\n"  # MyNet has no spec
    )
    network, model = {'type': 'MyNet'}, tmp_path / 'net_g.pth'
    layers = torch.nn.Sequential(torch.nn.Conv2d(3, 8, 3), torch.nn.ReLU(), torch.nn.Conv2d(8, 48, 3))
    weights = {f'layers.{name}': value for name, value in layers.state_dict().items()}
    description = describe_network({'name': 'run', 'scale': 4, 'network_g': network}, 'net_g')
    write_checkpoint(model, {'params': weights, 'description': description})
    source = write_frames(tmp_path / 'in', moving_images(2, (16, 20)))
    opt = write_options({'imports': [str(own_classes)], 'network_g': network}, tmp_path / 'net_g.yml')
    words = ['restore', source, '--model', str(model), '-o', str(tmp_path / 'out')]
    assert main(words) == 1  # an option file next to the checkpoint must not import code
    assert re.search('MyNet.*registered', host_log[-1])
    more = {'flag': ['--import', str(own_classes)], 'key': ['--opt', str(opt)]}
    more['workers'] = [*more['flag'], '--devices', 'cpu,cpu', '--segment', '1']
    assert main([*words, *more[way]]) == 0, host_log[-1]
    assert [frame.shape for frame in read_frames(tmp_path / 'out')] == [(64, 80, 3)] * 2


@pytest.mark.parametrize(
    ('key', 'value', 'message'),
    [
        ('network_g.num_feats', 4, 'unknown option. Did you mean num_feat?'),
        ('network_g.num_feat', 0, 'at least 1, got 0'),
        ('train.pixel_opt.exponnet', 2, 'unknown option. Did you mean exponent?'),
        ('train.pixel_opt.exponent', 0.5, 'at least 1, got 0.5'),
        ('train.darknes', 0.5, 'unknown option. Did you mean darkness.*MyModel.*TrainOptions'),
        ('train.darkness', 2, 'at most 1, got 2'),
        ('train.tsa_iter', 2, 'not supported.*MyModel'),
        ('train.total_itre', 2, 'unknown option.'),
        ('datasets.train.lenght', 2, 'unknown option. Did you mean length?'),
        ('datasets.train.length', 0, 'at least 1, got 0'),
        ('network_d', {'type': 'MyNet'}, 'not supported.*MyModel'),
    ],
)
def test_custom_class_options_are_validated(opt, own_classes, key, value, message):  # noqa: F811
    load_user_classes([str(own_classes)])
    assert find_problems(opt, is_train=True)[1] == []
    *sections, name = key.split('.')
    section = opt
    for each in sections:
        section = section[each]
    section[name] = value
    (problem,) = find_problems(opt, is_train=True)[1]
    assert dotted(problem.key) == key
    assert re.search(message, problem.message)


def test_model_without_declared_options_accepts_any_key(opt, own_classes, monkeypatch):  # noqa: F811
    load_user_classes([str(own_classes)])
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'Undeclared', type('Undeclared', (SRModel,), {}))
    opt.update(model_type='Undeclared')
    opt['train'].update(darkness=0.5, own={'key': 1})
    assert find_problems(opt, is_train=True)[1] == []
    opt['train'].update(total_iter='many')
    assert len(find_problems(opt, is_train=True)[1]) == 1


def test_model_subclasses_inherit_the_options_of_their_base(opt, own_classes):  # noqa: F811
    own_classes.write_text(
        own_classes.read_text()
        + '''

@MODEL_REGISTRY.register()
class MyGAN(MyModel):
    """Declares only an additional network."""

    network_letters = ('d',)


from basicsr.models.realesrgan_model import RealESRGANModel


@MODEL_REGISTRY.register()
class MyRealESRGAN(RealESRGANModel):
    """Extends a class whose options are unknown."""
'''
    )
    load_user_classes([str(own_classes)])
    opt['model_type'] = 'MyGAN'
    problems = find_problems(opt, is_train=True)[1]
    assert [dotted(problem.key) for problem in problems] == ['network_d']
    opt['network_d'] = {'type': 'VGGStyleDiscriminator', 'num_in_ch': 3, 'num_feat': 64}
    opt['path']['pretrain_network_d'] = None
    assert find_problems(opt, is_train=True)[1] == []
    opt['model_type'] = 'MyRealESRGAN'
    opt['gt_usm'] = True
    assert find_problems(opt, is_train=True)[1] == []
    assert MODEL_REGISTRY.get('MyGAN').network_letters == ('d',)


def test_host_model_option_accepts_custom_model(clip_root, own_classes):  # noqa: F811
    load_user_classes([str(own_classes)])
    opt = tiny_options(clip_root)
    opt.update(host_model='MyModel', network_g={'type': 'MyNet'})
    opt['train']['darkness'] = 0.5
    assert find_problems(opt, is_train=True)[1] == []
    opt['train']['darknes'] = opt['train'].pop('darkness')
    (problem,) = find_problems(opt, is_train=True)[1]
    assert dotted(problem.key) == 'train.darknes'


def test_import_error_is_reported_with_line_number(opt, own_classes, tmp_path, monkeypatch, host_log):  # noqa: F811
    root = tmp_path / 'root'
    root.mkdir()
    monkeypatch.setenv('DLVR_ROOT', str(root))
    own_classes.write_text('import torch\n\ntorch.nothing_of_this_name()\n')
    opt['imports'] = [str(own_classes)]
    path = write_options(opt, tmp_path / 'mine.yml')
    line = path.read_text().split('\n').index('imports:') + 2
    assert train_command.main(['-opt', str(path)]) == 1
    error = host_log[-1]
    assert f'{path}:{line}: imports[0]: {own_classes}' in error
    assert f'File "{own_classes}", line 3' in error
    assert 'AttributeError' in error
    assert error.count('\n') < 12
    assert list(root.iterdir()) == []
    opt['imports'] = own_classes.name
    assert train_command.main(['-opt', str(write_options(opt, path))]) == 1
    assert 'imports: expected a list' in host_log[-1]


def test_option_and_data_commands_accept_the_import_flag(opt, own_classes, tmp_path, capsys, host_log):  # noqa: F811
    path = str(write_options(opt, tmp_path / 'mine.yml'))
    assert main(['options', 'check', path]) == 1
    assert 'model_type: expected one of' in capsys.readouterr().out
    assert main(['data', 'show', path, '--out', str(tmp_path / 'x.png')]) == 1
    assert 'datasets.train.type: expected one of' in host_log[-1]
    flag = ['--import', str(own_classes)]
    assert main(['options', 'check', path, *flag]) == 0
    assert capsys.readouterr().out == f'{path}: no problems\n'
    schema = tmp_path / 'schema.json'
    assert main(['options', 'schema', '--out', str(schema), *flag]) == 0
    assert '"training.MyModel"' in schema.read_text()
    assert main(['data', 'check', path, '--jobs', '1', *flag]) == 0
    assert main(['options', 'check', path, '--import', 'nowhere.py']) == 1
    assert 'nowhere.py does not exist' in host_log[-1]
