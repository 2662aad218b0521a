"""The commands, examples, options and links in the README and the docs are valid."""

import glob
import os
import pkgutil
import re
import shlex
from dataclasses import asdict
from pathlib import Path

import pytest
import yaml
from basicsr.utils import registry

from dlvr_plugin.metrics import METRICS
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.runs.checks.option_values import find_problems
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.sweep.cases import make_plan
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from tests.docs.commands import COMMAND_FLAGS, PARSERS, WITH_PLUGIN, accept, run
from tests.docs.pages import BLOCKS, LANGUAGES, PAGES, REPOSITORY, anchors_of, blocks_of, links_of, prose_of, spans_of
from tests.docs.workspace import CLIPS, make_workspace
from tests.helpers import read_options, write_options
from tests.warm_python import run_python

REGISTRIES = [value for name, value in vars(registry).items() if name.endswith('_REGISTRY')]

# Recipes are run by test_recipes.py.
RUN_BLOCKS = [each for each in BLOCKS if each.language in ('bash', 'python') and not each.needs and not each.recipe]
RUN_PAGES = sorted({block.page for block in RUN_BLOCKS} - {'docs/own_code.md', 'docs/extend.md'})  # they add classes
NEEDS = {
    'network',  # downloads or installs something
    'minutes',
    'another trainer',
    'a trained model',
    'several processes',
    'REDS',
    'Vid4',
    'DVD',
    'ffmpeg',
    'VapourSynth',
    'LPIPS weights',
    'participants',
}


def _name(page: Path) -> str:
    return page.relative_to(REPOSITORY).as_posix()


def test_index_links_to_every_page():
    index = REPOSITORY / 'docs/README.md'
    assert 'docs/README.md' in links_of(REPOSITORY / 'README.md')
    assert {page.name for page in index.parent.glob('*.md')} - {'README.md'} <= set(links_of(index))


@pytest.mark.slow
def test_generated_files_are_up_to_date():
    """Runs in a new process, because other tests register classes that would appear in the references."""
    code = (
        'from scripts.generate_docs import GENERATED, ROOT\n'
        "print([path for path, generate in GENERATED.items() if (ROOT / path).read_text('utf-8') != generate()])"
    )
    done = run_python(['-c', code], cwd=REPOSITORY)
    assert done.stdout == '[]\n', f'Run python scripts/generate_docs.py.\n{done.stderr}'


def test_command_reference_lists_every_command_and_flag():
    sections = dict(
        re.findall(
            r'^## (.+?)\n(.*?)(?=^## |\Z)', (REPOSITORY / 'docs/cli.md').read_text(encoding='utf-8'), re.M | re.S
        )
    )
    shared = sections.pop('Shared flags')
    referred = ' '.join(line for text in sections.values() for line in text.splitlines() if '#shared-flags' in line)
    assert set(spans_of(referred)) == set(re.findall(r'<code>(--[\w-]+)', shared))
    assert set(sections) == {name for name in PARSERS if not any(other.startswith(f'{name} ') for other in PARSERS)}
    for name, text in sections.items():
        assert [flag for flag in re.findall(r'--[a-z][\w-]*', PARSERS[name].format_usage()) if flag not in text] == []


@pytest.mark.slow
def test_site_builds_in_strict_mode(tmp_path):
    pytest.importorskip('mkdocs')
    done = run_python(['-m', 'mkdocs', 'build', '--strict', '--site-dir', tmp_path], cwd=REPOSITORY)
    assert done.returncode == 0, done.stderr
    method = (tmp_path / 'how_it_works/index.html').read_text(encoding='utf-8')
    assert '<math' in method
    assert '$$' not in method


def test_pages_list_all_metrics_and_protocol_defaults():
    text = (REPOSITORY / 'docs/evaluate.md').read_text(encoding='utf-8')
    rows = re.findall(r'^\| (`.+?) \|.*\| (higher|lower) \|', text, re.MULTILINE)
    directions = {name: better for names, better in rows for name in spans_of(names)}
    assert directions == {name: spec.direction for name, spec in METRICS.items()}
    defaults = {name: str(value) for name, value in asdict(Protocol()).items()}
    assert f'{defaults["skip_frames"]} frames at each end' in text
    assert f'{defaults["color_space"].upper()} without a border of {defaults["crop_border"]} pixels' in text
    flags = (REPOSITORY / 'docs/cli.md').read_text(encoding='utf-8').partition('## dlvr evaluate')[2].partition('##')[0]
    rows = re.findall(r'<code>--([\w-]+).*\(default: (\w+)\) \|', flags)
    assert defaults.items() <= {flag.replace('-', '_'): value for flag, value in rows}.items()


def test_public_names_exist():
    text = (REPOSITORY / 'docs/changelog.md').read_text(encoding='utf-8')
    registered = {name.removesuffix('_basicsr') for each in REGISTRIES for name, _ in each}
    (classes,) = re.findall(r'^\| Registered classes \| (.*) \|$', text, re.MULTILINE)
    assert {name for name in spans_of(classes) if '*' not in name} <= registered
    (names,) = re.findall(r'^\| Python \| (.*) \|$', text, re.MULTILINE)
    assert all(pkgutil.resolve_name(name) for name in spans_of(names))


@pytest.mark.parametrize('page', PAGES, ids=_name)
def test_page_has_valid_blocks_and_links(page):
    text = page.read_text(encoding='utf-8')
    assert text.count('```') == 2 * len(blocks_of(page)), 'a fence is not closed, or is followed by text'
    for block in blocks_of(page):
        assert block.language in LANGUAGES, f'{block}: the language must be one of {LANGUAGES}'
        assert block.needs is None or set(block.needs.split(', ')) <= NEEDS, f'{block}: needs {block.needs}'
    for link in links_of(page):
        if re.match(r'https?:', link):
            continue
        path, _, anchor = link.partition('#')
        target = (page.parent / path).resolve() if path else page
        assert target.exists(), f'{_name(page)}: {link} is broken'
        assert not anchor or anchor in anchors_of(target), f'{_name(page)}: {link} does not match a heading'
    assert not re.search(r'(?<![\w.])/(work|root|tmp|home)\b|(?<![\w&])#\d', text), (
        'contains a machine path or an issue number'
    )


@pytest.mark.parametrize('page', PAGES, ids=_name)
def test_inline_code_refers_to_existing_files_flags_and_options(page):
    schema = (REPOSITORY / 'options/schema.json').read_text(encoding='utf-8')
    for span in spans_of(prose_of(page)):
        if re.fullmatch(r'(dlvr_plugin|options|scripts|tests|docs|\.github)/[\w./*-]+', span):
            assert glob.glob(str(REPOSITORY / span)), f'{_name(page)}: {span} does not exist'
        if match := re.match(r'(--[a-z][\w-]*)', span):
            assert match[1] in COMMAND_FLAGS, f'{_name(page)}: no command has {span}'
        if span.startswith('dlvr '):
            words = span.split()
            command = next(name for n in (3, 2, 1) if (name := ' '.join(words[:n])) in PARSERS)
            assert command != 'dlvr' or words[1].startswith('--'), f'{_name(page)}: {span} is not a command'
            for flag in re.findall(r'--[a-z][\w-]*', span):
                assert flag in PARSERS[command].format_help(), f'{_name(page)}: {command} has no {flag}'
        if match := re.fullmatch(r'(train|val|path|logger|datasets|network_[gt])(?!\.py)((\.\w+)+)(:.*)?', span):
            for key in match[2].split('.')[1:]:
                assert f'"{key}"' in schema, f'{_name(page)}: {span} is not an option'


def test_option_files_and_scripts_refer_to_existing_files():
    patterns = ('options/**/*.yml', 'options/**/*.py', 'scripts/**/*.py', 'scripts/**/*.sh')
    for file in (file for pattern in patterns for file in REPOSITORY.glob(pattern)):
        for path in re.findall(r'\b(?:scripts|options|docs)/[\w/-]+\.(?:py|sh|yml|md)\b', file.read_text('utf-8')):
            assert (REPOSITORY / path).exists(), f'{file}: {path} does not exist'


@pytest.mark.parametrize('block', [block for block in BLOCKS if block.language == 'bash'], ids=str)
def test_commands_are_accepted(block):
    """Check that the programs, files, subcommands and flags exist, even in blocks that are not run."""
    for command in block.commands:
        assert not (problem := accept(shlex.split(command))), f'{block}: {command}\n{problem}'


@pytest.mark.extended
@pytest.mark.parametrize('page', RUN_PAGES)
def test_commands_and_examples_run(page, tmp_path, monkeypatch):
    """Run a page's blocks that have no requirements, in order, in a small workspace."""
    make_workspace(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    names: dict[str, object] = {'__name__': 'docs'}
    for block in BLOCKS:
        if block.page == page and block.recipe and block.language == 'yaml':
            Path(block.recipe).write_text(block.code, encoding='utf-8')
        if block.page != page or block not in RUN_BLOCKS:
            continue
        if block.language == 'python':
            exec(compile(block.code, str(block), 'exec'), names)
        for command in block.commands if block.language == 'bash' else ():
            assert run(command) == 0, f'{block}: {command}'


@pytest.mark.parametrize('block', [each for each in BLOCKS if each.language == 'yaml' and not each.recipe], ids=str)
def test_options_are_accepted(block, tmp_path, monkeypatch):
    """Check complete files as they are, and fragments merged into the option file that they belong to."""
    path = tmp_path / 'block.yml'
    path.write_text(block.code, encoding='utf-8')
    opt = read_file(path).value
    if 'measure' in opt or 'axes' in opt:  # a sweep
        if block.into:
            whole = read_options(REPOSITORY / block.into)
            del whole['cases'], whole['reference']  # the axes define new cases
            write_options(_merge(whole, opt), path)
        monkeypatch.chdir(REPOSITORY)
        assert make_plan(read_sweep_file(path), tmp_path).runs
        return
    if 'model_type' in opt and 'datasets' in opt:
        assert block.into is None
    else:
        assert block.into, f'{block}: mark this fragment with <!-- into: options/... -->'
        opt = _merge(read_options(REPOSITORY / block.into), opt)
    _, problems = find_problems(opt, is_train='train' in opt['datasets'])
    assert [f'{".".join(map(str, problem.key))}: {problem.message}' for problem in problems] == []


@pytest.mark.parametrize('page', ['README.md', 'docs/mix.md'])
def test_snippet_turns_a_pixel_file_into_one_with_the_measured_settings(page):
    blocks = blocks_of(REPOSITORY / page, (REPOSITORY / page).read_text('utf-8'))
    snippet = next(yaml.safe_load(each.code) for each in blocks if 'total_iter' in each.code)
    opt = read_options(REPOSITORY / 'options/train/EDVR/pretrain_EDVR_M_x4_SR_REDS.yml')
    opt['train'].update(snippet['train'])
    assert find_problems(opt, is_train=True)[1] == []
    train, measured = (
        opt['train'],
        read_options(REPOSITORY / 'options/published/train_EDVR_S_mixed_losses.yml')['train'],
    )
    assert (train['tsa_iter'], train['optim_g']['lr']) == (None, measured['optim_g']['lr'])
    for key in ('total_iter', 'ema_decay', 'perceptual_opt'):
        assert train[key] == measured[key]


def _merge(opt: dict, part: dict) -> dict:
    """Merge a fragment into options. A section with a different type is replaced."""
    for key, value in part.items():
        known = opt.get(key)
        same = isinstance(known, dict) and isinstance(value, dict) and value.get('type') in (None, known.get('type'))
        opt[key] = _merge(known, value) if same else value
    return opt


def test_invalid_commands_are_detected(tmp_path):
    page = REPOSITORY / 'docs/example.md'
    commands = 'dlvr data chek x  # a comment\ndlvr data prepare a b \\\n  --jobs 2\n'
    text = f'Text.\n\n<!-- needs: REDS -->\n```bash\n{commands}```\n'
    (block,) = blocks_of(page, text)
    assert (block.line, block.needs, block.language) == (4, 'REDS', 'bash')
    assert block.commands == ['dlvr data chek x', 'dlvr data prepare a b    --jobs 2']
    assert accept(['dlvr', 'data', 'chek', 'x'])
    assert accept(['dlvr', 'data', 'check', 'x', '--bogus'])
    assert not accept(['dlvr', 'data', 'prepare', 'a', 'b', '--jobs', '2'])
    assert accept(['python', '-m', 'dlvr_plugin.train', '-opt', 'options/train/none.yml'])
    assert accept(['python', '-m', 'dlvr_plugin.train', '-opt', 'options/demo/1_pretrain.yml', '--bogus'])
    assert not accept(['python', '-m', 'dlvr_plugin.train', '-opt', 'options/demo/1_pretrain.yml', '--auto_resume'])
    assert accept(['bash', 'scripts/none.sh'])
    assert accept(['rm', '-r', 'datasets'])


@pytest.mark.slow
def test_data_page_workflow_produces_restored_frames(tmp_path, monkeypatch):
    """Run the first commands of the page, shortened to two iterations."""
    make_workspace(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    small = (
        ' --force_yml num_gpu=0 network_g:num_feat=8 network_g:num_extract_block=1 network_g:num_reconstruct_block=1'
    )
    short = ' train:total_iter=2 datasets:train:gt_size=64 datasets:train:batch_size_per_gpu=1'
    for block in [block for block in BLOCKS if block.page == 'docs/data.md'][:2]:
        for command in block.commands:
            flags = small * ('-opt' in command) + short * ('train' in command)
            if '2_discriminative_space' in command:
                flags += ' train:init_t_iters=1'
            assert run(command + flags) == 0, f'{block}: {command}'
    assert len([*Path('results/my_options_3_test').rglob('holiday/*.png')]) == CLIPS['holiday']


@pytest.mark.slow
@pytest.mark.parametrize(
    ('page', 'runs'),
    [
        ('own_code', {'my_own', 'my_denoiser'}),
        ('extend', {'my_loss_entry', 'my_host_model', 'my_second_run', 'my_frozen_run'}),
    ],
)
def test_page_with_custom_classes_trains_its_models(tmp_path, page, runs):
    """Run the page's commands and examples in separate processes, because they register classes."""
    make_workspace(tmp_path)
    blocks = [block for block in BLOCKS if block.page == f'docs/{page}.md' and not block.needs]
    for block in blocks:
        if block.recipe:
            (tmp_path / block.recipe).write_text(block.code, encoding='utf-8')
    environment = {**os.environ, 'PYTHONPATH': str(REPOSITORY), 'DLVR_ROOT': str(tmp_path), 'OMP_NUM_THREADS': '1'}
    commands = [
        ['-c', WITH_PLUGIN, *shlex.split(command.replace('dlvr ', 'python -m dlvr_plugin.cli '))[2:]]
        for block in blocks
        for command in (block.commands if block.language == 'bash' else ())
    ]
    commands[:0] = [['-c', block.code] for block in blocks if block.language == 'python' and not block.recipe]
    for words in commands:
        done = run_python(words, cwd=tmp_path, env=environment)
        assert done.returncode == 0, f'{words}\n{done.stdout[-2000:]}{done.stderr[-2000:]}'
    assert {each.parts[-3] for each in tmp_path.glob('experiments/*/models/net_g_latest.pth')} == runs
