"""Clips and images to evaluate."""

import cv2
import torch
from torch.utils.data import Dataset


def blur_clips(root, target, sigma, suffix=''):
    for path in sorted(root.glob('*/*.png')):
        (target / path.parent.name).mkdir(parents=True, exist_ok=True)
        image = cv2.GaussianBlur(cv2.imread(str(path)), (0, 0), sigma)
        cv2.imwrite(str(target / path.parent.name / f'{path.stem}{suffix}.png'), image)


class Images(Dataset):
    """A single-image dataset, with or without ground truth."""

    def __init__(self, with_truth=True):
        self.opt = {'name': 'images'}
        self.with_truth = with_truth

    def __len__(self):
        return 3

    def __getitem__(self, index):
        item = {'lq': torch.full((3, 16, 24), index / 4), 'lq_path': f'folder/picture_{index}.png'}
        if self.with_truth:
            item['gt'] = torch.full((3, 32, 48), index / 4)
        return item
