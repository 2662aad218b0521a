"""Writes blind pairs for raters, and joins their answers with the methods that the pairs show.

The folder pairs has one subfolder for each of six raters. Each has one of the two questions, and all comparisons of a
table in its own order. Give a subfolder to a fresh rater who knows nothing about the methods, save the result in it as
answers.txt, and run the command again.

One rater is one opinion, however many pairs it sees. A verdict therefore requires three raters per question who agree.
"""

import hashlib
import itertools
import re
from collections.abc import Collection, Mapping
from pathlib import Path

from sheets import Crops, blind_pairs
from tables import QUESTIONS, RATERS, Row, csv_bytes, rating_table

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import atomic_folder, make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.data.clips.images import image_bytes


def read_answers(file: Path, pairs: Collection[str]) -> dict[str, str]:
    """Return 'left', 'right' or 'tie' for each pair that a file lists, in lines such as '001.png left'."""
    answers, content = {}, file.read_bytes()
    text = content.decode('utf-16' if content[:2] in (b'\xff\xfe', b'\xfe\xff') else 'utf-8-sig', errors='replace')
    for line in filter(str.strip, text.splitlines()):
        pair, side, *_ = *re.findall(r'[\w.]+', line.lower()), '', ''
        if pair not in pairs or pair in answers or side not in ('left', 'right', 'tie'):
            raise DataError(f'{file} has the line {line!r}. List each pair once, followed by left, right or tie.')
        answers[pair] = side
    return answers


def rate(methods: Mapping[str, Crops], subject: str, out: Path) -> list[Row]:
    """Write one folder per rater, with ``subject`` against all other methods, and return the answers given so far.

    Each rater gets another order and other sides. A folder is named after its images, so answers never apply to others.
    """
    rows: list[Row] = []
    # The seed determines the folder's name. Stored answers are from the first two raters, so they keep their seeds.
    raters = sorted(itertools.product(QUESTIONS, range(1, RATERS + 1)), key=lambda each: each[1] > 2)
    for seed, (question, rater) in enumerate(raters):
        pairs = {f'{number:03d}.png': pair for number, pair in enumerate(blind_pairs(methods, subject, seed), 1)}
        digest = hashlib.sha256(b''.join(image.tobytes() for image, _ in pairs.values())).hexdigest()[:8]
        if not (folder := out / f'{question}_{rater}_{digest}').exists():
            with atomic_folder(folder) as partial:
                instructions = Path(__file__).with_name('questions') / f'{question}.txt'
                (partial / 'instructions.txt').write_bytes(instructions.read_bytes())
                for name, (image, _) in pairs.items():
                    (partial / name).write_bytes(image_bytes(Path(name), image))
        answers = read_answers(file, pairs) if (file := folder / 'answers.txt').exists() else {}
        if len(answers) < len(pairs):
            print(f'Not rated yet: {file} has {len(answers)} of {len(pairs)} answers.')
            continue
        for name, (_, key) in pairs.items():
            comparison = {'method': subject, 'rival': key['left'] if key['right'] == subject else key['right']}
            rows.append({**comparison, 'question': question, 'rater': rater, **key, 'answer': answers[name]})
    return sorted(rows, key=lambda row: (list(methods).index(row['rival']), row['crop']))


def write_ratings(methods: Mapping[str, Crops], subject: str, out: Path) -> None:
    """Write the pairs of ``rate`` and the answers so far to the folder ``out``, and print their table."""
    make_folder(out)
    answers = rate(methods, subject, out / 'pairs')
    write_outputs({out / f'{out.name}_ratings.csv': csv_bytes(answers)}, sync=False)
    print(rating_table(answers) if answers else f'The pairs are in {out / "pairs"}.')
