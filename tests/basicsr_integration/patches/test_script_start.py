import pytest

from dlvr_plugin.basicsr_integration.patches.script_start import _starting_run


@pytest.mark.parametrize(
    ('args', 'kwargs', 'expected'),
    [(('own', False), {}, (('chosen', False), {})), ((), {'root_path': 'own'}, ((), {'root_path': 'chosen'}))],
)
def test_parser_with_variable_arguments_gets_only_its_root_changed(monkeypatch, args, kwargs, expected):
    def start_run(parse, root, frame):
        return root, parse('chosen')

    monkeypatch.setattr('dlvr_plugin.basicsr_integration.scripts.script_run.start_run', start_run)
    assert _starting_run(lambda *args, **kwargs: (args, kwargs))(*args, **kwargs) == ('own', expected)
