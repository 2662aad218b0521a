"""Selects the rows and columns of the stored results that the README and the docs show."""

from pathlib import Path
from statistics import fmean

from runs import markdown
from tables import COLUMNS, QUESTIONS, Row, grouped, rating_table, read_csv, score_table
from tasks import PREVIOUS

RESULTS = Path(__file__).with_name('results')
_BRIEF = ('set', 'method', 'lpips', 'dists', 'dinov2', 'psnr', 'tof')
_HEADLINE = {
    'IMDN': 'IMDN, a single-image rival',
    'edvr-s-pixel': 'edvr-s-pixel',
    'edvr-s-paper': 'edvr-s-paper',
    'edvr-s-learned': 'edvr-s-learned',
    'Official weights': 'Official BasicVSR',
    'LPIPS rival': 'Rival BasicVSR with LPIPS and our antialiasing terms',
    'basicvsr-paper': 'basicvsr-paper',
    'basicvsr-learned': 'basicvsr-learned',
}


def doc_table(file: str, view: str | None) -> str:
    """Format CSV files, separated by commas. The view 'brief' omits the older recipe and the artifact metrics."""
    rows = [row for each in file.split(',') for row in read_csv(RESULTS / each)]
    if view == 'headline':
        return headline_table(rows)
    if view == 'votes':
        return vote_table([_against_baseline(row) for row in rows])
    if view == 'brief':
        rows = [row for row in rows if not row.get('rival', row['method']).startswith(PREVIOUS)]
    if file.endswith('ratings.csv'):
        return rating_table([_against_baseline(row) for row in rows])
    rows = [row for each in grouped(rows, 'set').values() for row in each]
    rows = [{key: row.get(key, '') for key in _BRIEF} for row in rows] if view == 'brief' else rows
    return score_table(rows).replace('± ', '±')  # narrow cells wrap at spaces


def _against_baseline(answer: Row) -> Row:
    """Count the wins of the other side if the pixel model is the subject of a rating."""
    is_reversed = answer['method'].endswith('-s-pixel')
    return {**answer, 'method': answer['rival'], 'rival': answer['method']} if is_reversed else answer


def vote_table(rows: list[Row]) -> str:
    """Format the single votes without ties, for a test set with only one clip."""
    lines = []
    for (method, rival), answers in grouped(rows, 'method', 'rival').items():
        decided = [row for row in answers if row['answer'] != 'tie']
        winners = ([row[row['answer']] for row in decided if row['question'] == each] for each in QUESTIONS)
        cells = (f'{each.count(method)} of {len(each)}' if each else 'All tied' for each in winners)
        lines.append([f'{method} against {rival}', *cells])
    return markdown(['Model-labelled votes', *(better.capitalize() for better, _ in QUESTIONS.values())], lines)


def headline_table(rows: list[Row]) -> str:
    """Format the mean scores of the pretrained models and their rivals on Vid4."""
    clips, keys, lines = grouped(rows, 'set', 'method'), ('lpips', 'dists', 'psnr', 'tof'), []
    for method, label in _HEADLINE.items():
        means = (f'{fmean(float(clip[key]) for clip in clips["Vid4", method]):.{COLUMNS[key][1]}f}' for key in keys)
        lines.append([label, *means])
    return markdown(['Model', *(COLUMNS[key][0] for key in keys)], lines)
