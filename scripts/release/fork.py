"""Builds a small fork, by copying the installed BasicSR and editing its classes in place."""

import importlib.util
import re
import shutil
import sys
from pathlib import Path

_METHODS = """\
    def validation(self, dataloader, current_iter, tb_logger, save_img=False, margin=0):
        super().validation(dataloader, current_iter, tb_logger, save_img)
        return float(self.metric_results['psnr']) - margin

    def follow_score(self, score):
        self.optimizer_g.param_groups[0]['lr'] = 0.1 / score

"""
# Each edit is a file, a pattern and its replacement. The network and the dataset count their calls, so that an
# additional call changes the results.
_COUNT = r"\1self.calls = getattr(self, 'calls', 0) + 1\n"
_CLASS_EDITS = (
    ('archs/srresnet_arch.py', r'( +)out \+= base', _COUNT + r'\1out += base * (1 - 0.5 / self.calls)'),
    ('data/paired_image_dataset.py', r'( +)return \{', _COUNT + r'\1img_lq = img_lq * 0.98**self.calls\n\g<0>'),
    ('models/sr_model.py', r' +def get_current_visuals', _METHODS + r'\g<0>'),
)
_SCRIPT_EDIT = ('train.py', r'(model\.validation\(.*)\)', r'model.follow_score(\1, 3))')


def write_fork(folder: Path, *, edits_script: bool) -> None:
    """Write ``folder/basicsr``. With ``edits_script``, its training loop also uses the validation's result."""
    fork = shutil.copytree(Path(importlib.util.find_spec('basicsr').origin).parent, folder / 'basicsr')
    for name, pattern, replacement in (*_CLASS_EDITS, *[_SCRIPT_EDIT] * edits_script):
        text, count = re.subn(pattern, replacement, (fork / name).read_text('utf-8'))
        if not count:
            sys.exit(f"The installed BasicSR's {name} does not contain {pattern!r}. Install BasicSR 1.4.2.")
        (fork / name).write_text(text, encoding='utf-8')
