"""BasicSR's scripts can build each kind of bundled or generated option file and run a trial validation."""

import shutil
import sys
from pathlib import Path

import pytest

from dlvr_plugin.basicsr_integration.scripts import script_run
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.user_modules import load_user_classes
from tests.cli.restore_files import write_model
from tests.conftest import make_clip
from tests.helpers import OPTION_FILES, REPOSITORY, read_options
from tests.option_workspace import OPTIONS, prepare, reds, representatives, small_samples  # noqa: F401
from tests.own_classes import forgetting_classes

FILES = representatives(path.relative_to(OPTIONS).as_posix() for path in OPTION_FILES)
FILES += sorted(f'published/{path.name}' for path in OPTIONS.glob('published/*.yml'))  # no schema has their classes


class ReadyError(Exception):
    """Raised to stop a run after setup and the trial validation."""


def ready(*_, **__):
    raise ReadyError


@pytest.mark.slow
@pytest.mark.parametrize('name', FILES)
def test_basicsr_scripts_accept_bundled_option_files(prepare, reds, pipeline, tmp_path, monkeypatch, name):  # noqa: F811
    monkeypatch.setattr(sys.modules['basicsr.train'], 'MessageLogger', ready)
    monkeypatch.setattr(script_run, 'validate_in_place_of', ready)
    with forgetting_classes(tmp_path):
        imports = [shutil.copy(REPOSITORY / each, tmp_path) for each in read_options(OPTIONS / name).get('imports', ())]
        load_user_classes(imports)
        opt = prepare(name, shallow=not name.startswith('published/')) | ({'imports': imports} if imports else {})
        if 'train' in opt:
            small_samples(opt, name)['logger']['use_tb_logger'] = False
        elif 'BasicVSR' in name:  # its flow network needs frames larger than 32 pixels
            make_clip(tmp_path / 'GT/000', 3, (144, 144))
            make_clip(tmp_path / 'X4/000', 3, (36, 36))
            opt['datasets']['test'].update(dataroot_gt=str(tmp_path / 'GT'), dataroot_lq=str(tmp_path / 'X4'))
            opt['datasets']['test'].pop('degradation', None)
        with pytest.raises(ReadyError):
            pipeline(opt, root=reds)


@pytest.mark.slow
@pytest.mark.parametrize('finetunes', [False, True])
def test_generated_option_files_run_sequentially_with_basicsr_scripts(clip_root, pipeline, monkeypatch, finetunes):
    monkeypatch.chdir(clip_root)
    flags = (
        ['--finetune', write_model(clip_root / 'net.pth', 'SRVGGNetCompact'), '--degradation', 'BI']
        if finetunes
        else []
    )
    assert main(['options', 'new', 'mine', '--gt', 'GT', *flags]) == 0
    for file in sorted(Path('mine').glob('*.yml')):
        opt = read_options(file)
        if not finetunes:
            opt['network_g'].update(num_feat=8, deformable_groups=2, num_extract_block=1, num_reconstruct_block=1)
        if 'train' in opt:
            opt['datasets']['train'].update(batch_size_per_gpu=1, num_worker_per_gpu=0)
            opt['train'].update(total_iter=2, **({'init_t_iters': 1} if 'init_t_iters' in opt['train'] else {}))
        pipeline(opt, root=clip_root)
    assert len(list(Path('results').rglob('002/*.png'))) == 7
