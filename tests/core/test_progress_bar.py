import sys

import pytest

from dlvr_plugin.core import progress_bar as module
from dlvr_plugin.core.progress_bar import progress_bar


@pytest.mark.parametrize(('seconds', 'expected'), [(0, ['0%', '33%', '67%', '100%']), (60, [])])
def test_progress_output_is_throttled_when_redirected(monkeypatch, capfd, seconds, expected):
    monkeypatch.setattr(module, '_SECONDS', seconds)
    assert list(progress_bar(range(3), desc='Restoring')) == [0, 1, 2]
    sys.stderr.flush()
    lines = capfd.readouterr().err.split('\n')
    assert lines.pop() == ''
    assert all(line.startswith('Restoring: ') for line in lines)
    assert [each for each in expected if not any(each in line for line in lines)] == []
    assert bool(lines) == bool(expected)
