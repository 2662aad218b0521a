"""Tests for the routing of log messages to the console and the log file."""

import logging
from pathlib import Path

import pytest
from basicsr.utils import get_root_logger

from dlvr_plugin.core.log import log_start, set_up_log


def print_network(text):
    """Log a message from a function with the same name as BasicSR's ``print_network`` method."""
    get_root_logger().info(text)


@pytest.fixture
def screen():
    """Collect the messages that are printed to the console."""
    messages = []
    logger = get_root_logger()
    handler = logging.StreamHandler()
    handler.emit = lambda record: messages.append(record.getMessage())
    logger.addHandler(handler)
    return messages


def test_options_and_network_listings_are_logged_only_to_file(tmp_path, screen):
    file = tmp_path / 'run.log'
    log_start({'name': 'my_run', 'scale': 4})
    set_up_log(file)
    print_network('Network: EDVR, with parameters: 94,499')
    print_network('EDVR(\n  (conv): Conv2d()\n)')
    get_root_logger().info('Two\nlines')
    assert screen[0].startswith('my_run: dlvr_plugin ')
    assert str(file) in screen[1]
    assert screen[2:] == ['Network: EDVR, with parameters: 94,499', 'Two\nlines']
    text = file.read_text()
    assert 'scale: 4' in text
    assert '(conv): Conv2d()' in text
    assert all(message in text for message in screen)


@pytest.mark.skipif(not Path('/dev/full').exists(), reason='requires Linux')
def test_buffered_messages_on_a_full_disk_cause_one_warning(screen, monkeypatch):
    monkeypatch.setattr(logging.Handler, 'handleError', lambda *call: screen.append('Traceback'))
    log_start({'name': 'my_run'})
    set_up_log(Path('/dev/full'))
    assert 'Traceback' not in screen
    assert sum('No space left' in each for each in screen) == 1


def test_new_run_stops_logging_to_previous_file(tmp_path, screen):
    for name in ('one', 'two'):
        set_up_log(tmp_path / f'{name}.log')
        get_root_logger().info(f'run {name}')
    assert screen == ['run one', 'run two']
    assert 'run two' not in (tmp_path / 'one.log').read_text()
    assert 'run one' not in (tmp_path / 'two.log').read_text()


def test_log_file_includes_buffered_startup_messages(tmp_path, screen):
    log_start({'name': 'failed', 'scale': 4})  # a run that failed before it had a log file
    log_start({'name': 'my_run', 'scale': 2, '_notes': ['a note']})
    get_root_logger().debug('details')
    print_network('EDVR(\n  (conv): Conv2d()\n)')
    get_root_logger().warning('A warning.')
    set_up_log(tmp_path / 'run.log')
    get_root_logger().info('after')
    text = (tmp_path / 'run.log').read_text()
    places = [
        text.index(words)
        for words in ('INFO: my_run', 'a note', 'DEBUG: details', '(conv)', 'WARNING: A warning.', 'after')
    ]
    assert places == sorted(places)
    assert 'failed' not in text
    assert text.count('details') == text.count('after') == 1
    assert len([message for message in screen if 'A warning' in message]) == 1
