"""Selects the rows and columns of the stored results that the README and the docs show."""

from pathlib import Path
from statistics import fmean

from runs import markdown
from tables import COLUMNS, QUESTIONS, grouped, rating_table, read_csv, score_table, wins_and_losses
from tasks import FROZEN, L1, LPIPS_TERMS, OURS, PAPER, PAPER_TERMS, PREVIOUS, START

RESULTS = Path(__file__).with_name('results')
_BRIEF = ('set', 'method', 'lpips', 'dists', 'dinov2', 'psnr', 'tof')
_HEADLINE = {
    START: 'Official weights',
    L1: 'L1',
    'L1 + LPIPS-VGG': 'L1 + LPIPS-VGG',
    LPIPS_TERMS: 'L1 + LPIPS-Alex + antialiasing terms',
    FROZEN: 'Our variant with only frozen features',
    PAPER: 'Paper method',
    PAPER_TERMS: 'Paper method + antialiasing terms',
    OURS: 'Our variant',
}


def doc_table(file: str, view: str | None) -> str:
    """Format a CSV file. The view 'brief' omits the older recipe and the artifact metrics."""
    if view == 'headline':
        return headline_table(RESULTS / file)
    rows = read_csv(RESULTS / file)
    if view == 'brief':
        rows = [row for row in rows if not row.get('rival', row['method']).startswith(PREVIOUS)]
    if file.endswith('ratings.csv'):
        return rating_table(rows)
    rows = [{key: row.get(key, '') for key in _BRIEF} for row in rows] if view == 'brief' else rows
    return score_table(rows).replace('± ', '±')  # narrow cells wrap at spaces


def headline_table(file: Path) -> str:
    """Format the mean scores on Vid4, beside the number of clips that our loss wins against each row."""
    runs, keys = grouped(read_csv(file), 'set', 'method'), ('lpips', 'dists', 'psnr', 'tof')
    answers, lines = grouped(read_csv(file.with_name('ratings.csv')), 'rival', 'question'), []
    for method, label in _HEADLINE.items():
        means = (f'{fmean(float(run[key]) for run in runs["Vid4", method]):.{COLUMNS[key][1]}f}' for key in keys)
        counts = (wins_and_losses(answers[method, question]) for question in QUESTIONS)
        lines.append([label, *means, *(f'{won} of {won + lost}' if won + lost else '' for won, lost in counts)])
    ratings = (f'Ours {better}' for better, _ in QUESTIONS.values())
    return markdown(['BasicVSR at 4x, on Vid4', *(COLUMNS[key][0] for key in keys), *ratings], lines)
