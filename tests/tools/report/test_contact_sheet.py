import numpy as np
import torch

from dlvr_plugin.tools.report.contact_sheet import draw_contact_sheet

BROWN = 0, 64, 128  # BGR color of the center frame; gray would also match the label text


def sample(num_gt=3):
    lq = torch.zeros(3, 3, 4, 6)
    lq[1, 0, 2, 3] = 1  # one red pixel in the middle frame
    gt = torch.linspace(0, 1, 3).view(3, 1, 1, 1) * torch.tensor([1, 0.5, 0]).view(3, 1, 1).expand(3, 16, 24)
    return {'lq': lq, 'gt': gt if num_gt == 3 else gt[1], 'key': '000/00000001'}


def find(sheet, colour):
    return np.argwhere((sheet == colour).all(axis=-1))


def test_contact_sheet_shows_upscaled_lq_above_gt():
    sheet = draw_contact_sheet([sample()])
    red = find(sheet, (0, 0, 255))
    assert len(red) == 4 * 4
    assert np.ptp(red, axis=0).tolist() == [3, 3]
    brown = find(sheet, BROWN)
    assert len(brown) == 16 * 24  # the middle frame
    assert brown[:, 0].min() > red[:, 0].max()
    left = brown[:, 1].min()
    assert red[:, 1].min() == left + 3 * 4  # both rows are horizontally aligned


def test_contact_sheet_stacks_samples_and_centers_single_gt_frame():
    one, two = draw_contact_sheet([sample()]), draw_contact_sheet([sample(), sample(num_gt=1)])
    assert two.shape == (2 * one.shape[0], one.shape[1], 3)
    assert len(find(two, BROWN)) == 2 * 16 * 24
    lower = two[one.shape[0] :]
    assert np.array_equal(find(lower, BROWN), find(one, BROWN))
