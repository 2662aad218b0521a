"""The YAML reader executes no code, and records the line number of every key."""

import os
import time
import timeit

import pytest

from dlvr_plugin.options.yaml_reader import OptionsError, force, read_file, read_text


def read(text):
    return read_text(text, 'x.yml')


def seconds_of(action):
    """Return the minimum CPU time of three calls. One call may be slowed by a cold cache or garbage collection."""
    return min(timeit.repeat(action, timer=time.process_time, number=1, repeat=3))


def test_values_are_parsed_in_file_order():
    text = 'b: 1\na: {c: [1, 2.5, ~, yes], d: !!float 1e-4}\ne: 1e-4\nf: !!str 5\n'
    value = read(text).value
    assert value == {'b': 1, 'a': {'c': [1, 2.5, None, True], 'd': 1e-4}, 'e': '1e-4', 'f': '5'}
    assert list(value) == ['b', 'a', 'e', 'f']
    assert type(value) is dict


def test_yaml_reader_records_line_number_of_each_key():
    document = read('a: 1\n\nb:\n  c: 2\n  d:\n    - e: 3\n      f: 4\n')
    assert document.place(('a',)) == 'x.yml:1'
    assert document.place(('b', 'c')) == 'x.yml:4'
    assert document.place(('b', 'd', 0, 'f')) == 'x.yml:7'
    assert document.place(('b', 'missing')) == 'x.yml:3'
    assert document.place(('missing',)) == 'x.yml'


def test_anchors_and_merge_keys_are_resolved():
    document = read('base: &base {a: 1, b: [2]}\nx:\n  <<: *base\n  a: 3\ny: *base\nz: {<<: [{a: 4}, *base]}\n')
    value = document.value
    assert value['x'] == {'a': 3, 'b': [2]}
    assert value['y'] == {'a': 1, 'b': [2]}
    assert value['z'] == {'a': 4, 'b': [2]}
    assert value['x']['b'] is not value['y']['b']  # aliases are copied
    assert document.place(('x', 'a')) == 'x.yml:4'
    assert document.place(('x', 'b')) == 'x.yml:1'


@pytest.mark.parametrize(
    'value',
    [
        '!!python/object/apply:os.system ["touch {marker}"]',
        '!!python/object/apply:pathlib.Path.touch [!!python/object/apply:pathlib.Path ["{marker}"]]',
        '!!python/name:os.system',
        '!!python/object:dlvr_plugin.errors.DataError {}',
        '!local {a: 1}',
        '!!binary aGVsbG8=',
    ],
)
def test_unsafe_tags_are_rejected(tmp_path, value):
    marker = tmp_path / 'marker'
    text = 'a: 1\nb:\n  c: ' + value.replace('{marker}', marker.as_posix()) + '\n'
    with pytest.raises(OptionsError, match=r'x\.yml:3: the tag \S+ is not allowed'):
        read(text)
    document = read('a: 1')
    with pytest.raises(OptionsError, match=r'--force_yml a=.*the tag \S+ is not allowed'):
        force(document, ['a=' + value.replace('{marker}', marker.as_posix())])
    assert not marker.exists()


@pytest.mark.extended
@pytest.mark.parametrize(
    ('text', 'message'),
    [
        ('a: 1\nb: 2\na: 3\n', r'x\.yml:3: duplicate key a\b.*x\.yml:1'),
        ('a: [1, 2\nb: 3\n', r'x\.yml:2, column \d+: .*flow sequence'),
        ('a:\n\tb: 1\n', r'x\.yml:2, column 1: .*cannot start any token'),
        ('a: b: c\n', r'x\.yml:1, column 5: .*mapping values'),
        ('a: *nowhere\n', r'x\.yml:1, column 4: .*undefined alias'),
        ('a: 1\n---\nb: 2\n', r'x\.yml:2, column 1: .*document'),
        ('a: !!float one\n', r"x\.yml:1: 'one' .*!!float"),
        ('a: !!timestamp today\n', r"x\.yml:1: 'today' .*!!timestamp"),
        ('yes: 1\n', r"x\.yml:1: .*key 'yes'.*quotes"),
        ('? {a: 1}\n: 2\n', r'x\.yml:1: .*key .*quotes'),
        ('name: {{name}}\n', r'x\.yml:1: a key must be text, not a list or a section'),
        ('1: x\n01: y\n', r'x\.yml:2: duplicate key 01'),
        ('a: {<<: 1}\n', r'x\.yml:1, column 9: .*merging'),
        ('{<<: {a: 1}, <<: {a: 2}}', r'x\.yml:1: duplicate key <<'),
        ('a: \x07\n', r'x\.yml: .*special characters'),
        ('&a [*a]', r'x\.yml:1: .*nested.* 50'),
        ('a: &a {<<: *a}', r'x\.yml:1: .*nested.* 50'),
        ('a: 1\nb: ' + '[' * 50 + ']' * 50, r'x\.yml:2: .*nested.* 50'),
        ('? ' * 120_000, r'x\.yml:1: .*nested.* 50'),
        ('a: 1\nb: ' + '9' * 20_000, r"x\.yml:2: '999.*!!int"),
        ('a: 1\nb: !!int ' + 'x' * 90, r"x\.yml:2: 'xxx.*!!int"),
    ],
)
def test_invalid_yaml_fails_fast_and_reports_location(text, message):
    def check_rejected():
        with pytest.raises(OptionsError, match=message) as caught:
            read(text)
        assert len(str(caught.value)) < 500

    assert seconds_of(check_rejected) < 1


@pytest.mark.parametrize(
    ('text', 'place'),
    [
        ('name:~x\nscale: 4\n', 'x.yml:2, column 6: .* Line 1 '),
        ('a: 1\n\n-~b\nc: 2\n', 'x.yml:4, column 1: .* Line 3 '),
        ('train:\n  lr:~4\n', 'x.yml:2: '),
        ('train:\n~~lr: 4\n~~fused: true\n', 'x.yml:2: '),
        ('a: 1\nb: 4~\n', 'x.yml:2: '),
        ('a: 1\nb: 4~# a comment\n', 'x.yml:2: '),
        ('a: 1\nb: [1,~2]\n', 'x.yml:2: '),
    ],
)
def test_yaml_reader_reports_unicode_whitespace(text, place):
    for space, name in {'\xa0': r'U\+00A0 \(no-break space\)', '\u3000': r'U\+3000 \(ideographic space\)'}.items():
        with pytest.raises(OptionsError, match=f'{place}.*{name}'):
            read(text.replace('~', space))


def test_unicode_spaces_inside_values_and_comments_are_allowed():
    text = 'a: Mes~photos/1  # taille~: 5\nb: "x~"\n'.replace('~', '\xa0')
    assert read(text).value == {'a': 'Mes\xa0photos/1', 'b': 'x\xa0'}
    with pytest.raises(OptionsError, match=r'mapping values are not allowed here\.$'):
        read('# taille\xa0: 5\na: b: 1\n')


def test_yaml_infinity_literal_is_accepted():
    assert read('a: .inf\nb: -.INF\n').value == {'a': float('inf'), 'b': -float('inf')}


@pytest.mark.parametrize('num_keys', [600, 1000])
def test_oversized_yaml_merges_are_rejected_quickly(num_keys):
    sections = ['{' + ', '.join(f'{name}{index}: 1' for index in range(num_keys // 2)) + '}' for name in 'ab']
    text = f'a: &a {sections[0]}\nb: &b {sections[1]}\n' + ''.join(f'c{i}: {{<<: [*a, *b]}}\n' for i in range(40))

    def check_rejected():
        with pytest.raises(OptionsError, match=r'x\.yml:\d+: .*20000 keys'):
            read(text)

    assert seconds_of(check_rejected) < 1


def test_many_small_yaml_merges_are_parsed_quickly():
    lines = [f'a{index}: &a{index} {{k{index}: 1}}' for index in range(900)]
    text = '\n'.join([*lines, 'c: {<<: [' + ', '.join(f'*a{index}' for index in range(900)) + ']}'])
    assert len(read(text).value['c']) == 900
    assert seconds_of(lambda: read(text)) < 1


@pytest.mark.parametrize('kind', ['lists', 'merges'])
def test_exponential_alias_expansion_is_rejected(kind):
    lines = ['a0: &a0 {x: 1}' if kind == 'merges' else 'a0: &a0 [1, 1]']
    for index in range(1, 40):
        twice = f'[*a{index - 1}, *a{index - 1}]'
        lines.append(f'a{index}: &a{index} ' + (f'{{<<: {twice}}}' if kind == 'merges' else twice))
    with pytest.raises(OptionsError, match=r'x\.yml:\d+'):
        read('\n'.join(lines))


@pytest.mark.parametrize(
    ('content', 'message'),
    [
        (b'', 'is empty'),
        (b'# nothing but a comment\n', 'is empty'),
        (b'- a\n- b\n', 'is not an option file'),
        (b'text', "is not an option file.* got 'text'"),
        (b'a: 1\nb: 2\nc: \xe4\n', r'byte 13 .*UTF-8.*line 3'),
        (b'# ' + b'x' * 2**18, '262144'),
    ],
)
def test_files_without_a_valid_mapping_are_rejected(tmp_path, content, message):
    path = tmp_path / 'x.yml'
    path.write_bytes(content)
    with pytest.raises(OptionsError, match=message):
        read_file(path)


@pytest.mark.parametrize(
    ('name', 'message'),
    [
        ('nowhere.yml', 'nowhere.yml does not exist.*current folder'),
        ('', 'is a folder'),
        pytest.param('fifo.yml', 'fifo.yml is a FIFO', marks=pytest.mark.posix('FIFOs')),
        pytest.param('/dev/zero', '/dev/zero is a device', marks=pytest.mark.posix('/proc and /dev')),
    ],
)
def test_read_file_rejects_missing_and_special_files_without_hanging(tmp_path, name, message):
    if name == 'fifo.yml':
        os.mkfifo(tmp_path / name)
    with pytest.raises(OptionsError, match=message):
        read_file(tmp_path / name)


def test_force_yml_overrides_values_and_records_source_location():
    document = read('train:\n  total_iter: 5\n  optim_g: {lr: 1.0, betas: [1, 2]}\n')
    force(document, ['train:total_iter=1000', 'datasets:train:interval_list=[1,2]', 'train:optim_g={lr: 2}', 'x=~'])
    assert document.value == {
        'train': {'total_iter': 1000, 'optim_g': {'lr': 2}},
        'datasets': {'train': {'interval_list': [1, 2]}},
        'x': None,
    }
    assert document.place(('train', 'total_iter')) == '--force_yml train:total_iter=1000'
    assert document.place(('train', 'optim_g', 'betas', 1)) == '--force_yml train:optim_g={lr: 2}'
    assert document.place(('datasets', 'train')) == '--force_yml datasets:train:interval_list=[1,2]'
    assert document.place(('train', 'other')) == 'x.yml:1'


@pytest.mark.parametrize(
    ('entry', 'message'),
    [
        ('train', 'expected SECTION:KEY=VALUE'),
        ('=5', 'expected SECTION:KEY=VALUE'),
        ('train::x=5', 'expected SECTION:KEY=VALUE'),
        ('name:x=5', "name is not a section.*'run'"),
        ('train:x=[1', 'invalid YAML'),
    ],
)
def test_malformed_force_yml_entries_are_rejected(entry, message):
    with pytest.raises(OptionsError, match=message) as caught:
        force(read('name: run\ntrain: {}'), [entry])
    assert str(caught.value).startswith(f'--force_yml {entry}')


def test_force_yml_values_are_never_executed_as_code(tmp_path):
    marker = tmp_path / 'marker'
    code = f"__import__('os').system('touch {marker}')"
    document = read('name: run')
    force(document, [f'name=[{code}]', f'x={code}', f'a:b"]={code};opt["c=5'])
    assert document.value['x'] == code
    assert not marker.exists()
