"""Draw docs/images/teaser.jpg from the seed-0 results of options/sweep/published_IMDN.yml."""

import argparse
from pathlib import Path

import matplotlib.pyplot as plt
from PIL import Image

FRAME = 15
CROPS = {'calendar': (420, 90, 660, 240), 'city': (230, 80, 470, 230)}  # left, top, right, bottom
RUNS = {
    'Pretrained IMDN (4x)': 'published_IMDN_As-published_shared',
    'Fine-tuned with this method': 'published_IMDN_In-the-discriminative-space_seed0',
}


def main() -> None:
    """Draw the teaser figure and save it as a JPEG file."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--results', type=Path, default=Path('results'), help='folder containing the sweep results')
    parser.add_argument('--gt', type=Path, default=Path('datasets/Vid4/GT'), help='Vid4 ground-truth folder')
    args = parser.parse_args()
    columns = {title: args.results / run / 'visualization/clips' for title, run in RUNS.items()}
    columns['Ground truth'] = args.gt
    figure, axes = plt.subplots(len(CROPS), len(columns), figsize=(12, 5.4), layout='constrained')
    for row, (clip, box) in zip(axes, CROPS.items(), strict=True):
        for axis, folder in zip(row, columns.values(), strict=True):
            axis.imshow(Image.open(sorted((folder / clip).iterdir())[FRAME]).crop(box), interpolation='nearest')
            axis.set_axis_off()
    for axis, title in zip(axes[0], columns, strict=True):
        axis.set_title(title, fontsize=16)
    figure.savefig(Path(__file__).parents[2] / 'docs/images/teaser.jpg', dpi=122, pil_kwargs={'quality': 90})


if __name__ == '__main__':
    main()
