"""BasicSR's scripts read option files as editors save them, and reject invalid ones without a traceback."""

import os
import sys
import traceback

import pytest
import yaml
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin.basicsr_integration.scripts import script_run
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.options.yaml_reader import read_file
from tests.basicsr_integration.stock_runs import image_options


@pytest.fixture
def text(tmp_path):
    """A valid test file."""
    opt = image_options(tmp_path)
    del opt['train'], opt['logger'], opt['datasets']['train']
    return yaml.safe_dump(opt, sort_keys=False)


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Run BasicSR's test script on the content of an option file, and return what it has printed about an error."""
    printed = []
    monkeypatch.setattr(sys, '__excepthook__', lambda *error: printed.extend(traceback.format_exception(*error)))
    monkeypatch.setattr(sys, 'excepthook', sys.__excepthook__)
    monkeypatch.setattr(sys, 'argv', ['test.py', '-opt', str(tmp_path / 'run.yml')])
    monkeypatch.delenv('DLVR_TRACEBACK', raising=False)

    def start(content):
        if content is not None:
            (tmp_path / 'run.yml').write_bytes(content if isinstance(content, bytes) else content.encode())
        try:
            sys.modules['basicsr.test'].test_pipeline(str(tmp_path))
        except Exception as error:
            sys.excepthook(type(error), error, error.__traceback__.tb_next)
            return ''.join(printed) or 'failed'
        finally:
            RUN_RESOURCES.close()
            script_run.restore_functions(vars(sys.modules['basicsr.test']))
        return ''

    return start


HEADER = '# GENERATE TIME: Mon Jan  5 10:00:00 2026\n# CMD:\n# train.py -opt 照.yml\n\n'.encode()


@pytest.mark.parametrize(
    ('header', 'encoding'),
    [(b'', 'utf-8'), (b'', 'utf-8-sig'), (b'', 'utf-16'), (HEADER, 'utf-8'), (HEADER, 'utf-16'), (2 * HEADER, 'gbk')],
    ids=['UTF-8', 'UTF-8 with BOM', 'UTF-16', 'copy in UTF-8', 'copy in UTF-16', 'copy in GBK'],
)
def test_both_readers_accept_unicode_files_and_saved_copies(run, text, tmp_path, monkeypatch, header, encoding):
    monkeypatch.setattr('locale.getencoding', lambda: 'gbk', raising=False)
    text = f'# 测试\n{text}'.replace('name: tiny', 'name: 照片').replace('\n', '\r\n')
    assert run(header + text.encode(encoding)) == ''
    document = read_file(tmp_path / 'run.yml')
    assert os.listdir(tmp_path / 'results') == [document.value['name']] == ['照片']
    line = header.count(b'\n') + text.splitlines().index('name: 照片') + 1
    assert document.place(('name',)).endswith(f':{line}')


def test_file_in_the_encoding_of_the_locale_is_rejected(run, text, monkeypatch, host_log):
    monkeypatch.setattr('locale.getencoding', lambda: 'gbk', raising=False)
    assert run(f'\n# 测试\n{text}'.encode('gbk')) == 'failed'
    assert all(part in host_log[-1] for part in ('run.yml', 'line 2', 'UTF-8'))


@pytest.mark.slow
@pytest.mark.posix('the C locale')
def test_utf8_file_is_read_and_logged_in_an_ascii_locale(text, tmp_path, python):
    (tmp_path / 'run.yml').write_bytes(f'# 测试\n{text}note: café\n'.encode())
    code = 'import basicsr.test, dlvr_plugin, sys; sys.modules["basicsr.test"].test_pipeline(".")'
    ascii_locale = {'LC_ALL': 'C', 'PYTHONCOERCECLOCALE': '0', 'PYTHONUTF8': '0'}
    output = python('-c', code, '-opt', 'run.yml', warm=False, **ascii_locale)
    assert 'Traceback' not in output
    assert 'note: café' in next(tmp_path.glob('results/tiny/*.log')).read_text(encoding='utf-8')


INVALID = {
    'missing': (lambda text: None, 'does not exist'),
    'empty': (lambda text: '', 'is empty'),
    'list': (lambda text: '- a\n', 'is not an option file'),
    'tab': (lambda text: text.replace('\n  ', '\n\t', 1), 'invalid YAML'),
    'two documents': (lambda text: f'{text}---\n{text}', 'invalid YAML'),
    'code fence': (lambda text: f'```yaml\n{text}```\n', 'invalid YAML'),
    'backslash': (lambda text: f'{text}note: "C:\\data"\n', 'invalid YAML'),
    'no-break space': (lambda text: text.replace('scale: ', 'scale:\xa0'), 'U+00A0'),
    'no-break indentation': (lambda text: text.replace('\n  ', '\n\xa0\xa0'), 'run.yml:'),
    'undecodable': (lambda text: b'# \x81\x8d\n' + text.encode(), 'UTF-8'),
    'no path': (lambda text: text.replace('path: {}\n', ''), 'path'),
    'empty path': (lambda text: text.replace('path: {}', 'path:'), 'path'),
    'quoted number': (lambda text: text.replace('num_feat: 4', 'num_feat: "4"'), 'num_feat'),
    'misspelled key': (lambda text: text.replace('num_feat', 'num_feats'), 'num_feats'),
    'misspelled type': (lambda text: text.replace('MSRResNet', 'MSRResnet'), 'network_g.type'),
    'no save_img': (lambda text: text.replace('  save_img: false\n', ''), 'save_img'),
    'value for a section': (lambda text: text.partition('\nval:')[0] + '\nval: 3\n', 'val'),
}


@pytest.mark.parametrize('case', INVALID)
def test_invalid_file_gets_a_message_and_no_traceback(run, text, host_log, case):
    edit, cause = INVALID[case]
    printed = run(edit(text))
    assert printed
    assert 'Traceback' not in printed
    assert cause in host_log[-1].partition('The script stopped')[0]


def test_traceback_is_printed_on_request(run, monkeypatch):
    monkeypatch.setenv('DLVR_TRACEBACK', '1')
    assert 'Traceback' in run('')


class Failing(SRModel):
    def test(self):
        raise KeyError('own_key')


def test_error_in_custom_code_keeps_its_traceback_beside_invalid_options(run, text, monkeypatch, host_log):
    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'Failing', Failing)
    options = text.replace('SRModel', 'Failing').replace('calculate_psnr', 'calculate_psnr_fast')
    assert "raise KeyError('own_key')" in run(options.replace('val_freq: 1', 'val_freq: often'))
    assert 'val_freq' in host_log[-1]
