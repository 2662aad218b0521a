"""Formats the scores of replication.py and of the full runs as relative changes, beside the paper's."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from tables import COLUMNS, Row, change, format_mean, grouped, markdown, mean_of

START = 'Pretrained'


class PaperScores(NamedTuple):
    """A row of the paper's tables, for EDVR on Vid4."""

    lpips: float
    tof: float
    psnr: float


# Source: Tables 4, 6 and 7 of the paper. The keys are the cases of options/sweep/replication_tables.yml.
PAPER = {
    START: PaperScores(0.2354, 0.0545, 25.86),
    'Full method': PaperScores(0.1581, 0.0568, 25.13),
    'VGG16 loss': PaperScores(0.2272, 0.0568, 25.84),
    'Adversarial and VGG16 losses': PaperScores(0.1730, 0.0615, 23.64),
    'No content loss': PaperScores(0.2292, 0.0564, 25.80),
    'No relation loss': PaperScores(0.1613, 0.0576, 25.16),
    'No new fake': PaperScores(0.1876, 0.0589, 25.57),
    'No initial phase of T': PaperScores(0.1597, 0.0578, 24.99),
    'First layer only': PaperScores(0.2287, 0.0544, 25.81),
    'Second layer only': PaperScores(0.2273, 0.0562, 25.68),
    'Third layer only': PaperScores(0.1874, 0.0604, 25.39),
    'Last layer only': PaperScores(0.1841, 0.0993, 24.36),
    'Content loss times 100': PaperScores(0.1628, 0.0581, 24.72),
    'Relation loss times 100': PaperScores(0.1611, 0.0576, 24.92),
}
# Source: Table 2 of the paper. Each pair is EDVR before and after fine-tuning.
_PAPER_RUNS = {
    'Vid4': (PAPER[START], PAPER['Full method']),
    'REDS': (PaperScores(0.2036, 3.4420, 30.88), PaperScores(0.1302, 2.8532, 29.81)),
}
_READINGS = ('per_sequence', 'joint')
_CHANGES = {'lpips': 'LPIPS (%) ↓', 'psnr': 'PSNR (dB) ↑', 'tof': 'Squared tOF (%) ↓'}
_ARTIFACTS = ('grid', 'mosaic')
_ABSOLUTE = ('lpips', 'dists', 'psnr', 'tof', 'grid', 'mosaic', 'chroma_noise', 'color_drift')
Scores = Mapping[str, float]


def _mean_scores(rows: Sequence[Row]) -> Scores:
    return {key: mean_of(rows, key) for key in _ABSOLUTE}


def means_of(rows: Sequence[Row]) -> dict[str, dict[int, Scores]]:
    """Average the clips of each run, and return the scores by method and seed."""
    methods: dict[str, dict[int, Scores]] = {}
    for (method, seed), clips in grouped(rows, 'method', 'seed').items():
        methods.setdefault(method, {})[int(seed)] = _mean_scores(clips)
    return methods


def _signed(key: str, before: Scores, after: Scores) -> str:
    return _signed_mean(key, [(before, after)])


def _signed_mean(key: str, pairs: Sequence[tuple[Scores, Scores]]) -> str:
    return format_mean([change(key, before[key], after[key]) for before, after in pairs], 2 * (key == 'psnr'), '+')


def ablation_table(rows: Sequence[Row]) -> str:
    """Format each method's change from the starting model, beside the paper's change. Seeds are averaged."""
    scores, lines = {method: _mean_scores(each) for (method,), each in grouped(rows, 'method').items()}, []
    for method in (each for each in scores if each != START):
        ours, cells = (scores[START], scores[method]), []
        for key in _CHANGES:
            papers = _signed(key, PAPER[START]._asdict(), PAPER[method]._asdict()) if method in PAPER else ''
            cells += [_signed(key, *ours), papers]
        artifacts = (format_mean([scores[method][key]], COLUMNS[key][1]) for key in _ARTIFACTS)
        lines.append([method, *cells, _signed('dists', *ours), *artifacts])
    headings = (each for name in _CHANGES.values() for each in (name, 'Paper'))
    return markdown(['Method', *headings, 'DISTS (%) ↓', *(COLUMNS[key][0] for key in _ARTIFACTS)], lines)


def reading_table(rows: Sequence[Row]) -> str:
    """Format the effect of removing the new fake, paired by seed, with 95% Student intervals over the seeds."""
    scores, papers = means_of(rows), (PAPER['Full method']._asdict(), PAPER['No new fake']._asdict())
    lines = [['The paper', *(_signed(key, *papers) for key in _CHANGES)]]
    for reading in _READINGS:
        with_fake, without = scores.get(reading, {}), scores.get(f'{reading}, no new fake', {})
        if pairs := [(with_fake[seed], without[seed]) for seed in with_fake if seed in without]:
            lines.append([reading, *(_signed_mean(key, pairs) for key in _CHANGES)])
    return markdown(['Effect of removing the new fake', *_CHANGES.values()], lines)


def full_run_table(runs: Sequence[Sequence[Row]]) -> str:
    """Format the change from the starting model to the fine-tuned one, which are the first two methods of each table.

    The color noise ratio is a range over the clips, because too much noise in one clip cancels too little in another.
    """
    lines = []
    for name, (before, after) in _PAPER_RUNS.items():
        lines.append([name, 'The paper', *(_signed(key, before._asdict(), after._asdict()) for key in _CHANGES)])
        lines[-1] += [''] * 3
        for rows in runs:
            # The tests on whole clips store the squared tOF as flow_mse.
            clips = [{**row, 'tof': row['flow_mse']} for row in rows if row['set'] == name]
            start_clips, tuned_clips, *_ = grouped(clips, 'method').values()
            start, tuned = _mean_scores(start_clips), _mean_scores(tuned_clips)
            ratios = sorted(float(row['chroma_noise']) / float(row['chroma_noise_gt']) for row in tuned_clips)
            others = (
                _signed('dists', start, tuned),
                f'from {start["grid"]:.2f} to {tuned["grid"]:.2f}',
                f'{ratios[0]:.2f}' + (f' to {ratios[-1]:.2f}' if len(ratios) > 1 else ''),
            )
            lines.append(['', tuned_clips[0]['method'], *(_signed(key, start, tuned) for key in _CHANGES), *others])
    headings = ['DISTS (%) ↓', COLUMNS['grid'][0], 'Color noise ratio']
    return markdown(['Set', 'Run', *_CHANGES.values(), *headings], lines)


def absolute_table(rows: Sequence[Row]) -> str:
    """Format the scores of each method, with 95% Student intervals if there are several seeds."""
    columns = {key: COLUMNS[key] for key in _ABSOLUTE} | {'tof': ('Squared tOF ↓', 3)}
    lines = []
    for method, seeds in means_of(rows).items():
        cells = (format_mean([each[key] for each in seeds.values()], digits) for key, (_, digits) in columns.items())
        lines.append(['Starting model' if method == START else method, *cells])
    return markdown(['Method', *(heading for heading, _ in columns.values())], lines)


def study_table(study: str, rows: Sequence[Row]) -> str:
    """Format the table of a study. Changes need the starting model's scores, so an unfinished study may lack them."""
    if study == 'tables' and any(row['method'] == START for row in rows):
        return ablation_table(rows)
    return reading_table(rows) if study == 'readings' else absolute_table(rows)
