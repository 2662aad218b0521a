"""Generate footage.jpg, the comparison of bicubic upscaling and the default model in docs/models.md#the-footage-models.

The figure in the docs shows a 640x480 webcam clip from github.com/intel-iot-devkit/sample-videos (CC BY 4.0).
"""

import argparse
import tempfile
from itertools import islice
from pathlib import Path

import cv2
import numpy as np

from dlvr_plugin.cli.main import main as dlvr
from dlvr_plugin.data.video.reader import read_video
from dlvr_plugin.tools.engine.bundled_models import DEFAULT_MODEL

TARGET = Path(__file__).resolve().parents[2] / 'docs/images/footage.jpg'
SCALE, WIDTH, HEIGHT = 4, 120, 96
FRAME = 10
CORNERS = ((240, 80), (232, 288))  # the top left (x, y) of each crop, in input pixels


def panel(image: np.ndarray, x: int, y: int, label: str) -> np.ndarray:
    """Return a labeled crop of an upscaled BGR frame, with a white margin."""
    crop = image[SCALE * y : SCALE * (y + HEIGHT), SCALE * x : SCALE * (x + WIDTH)]
    framed = cv2.copyMakeBorder(crop, 32 if label else 3, 3, 3, 3, cv2.BORDER_CONSTANT, value=(255, 255, 255))
    return cv2.putText(framed, label, (6, 22), cv2.FONT_HERSHEY_SIMPLEX, 0.7, (0, 0, 0), 1, cv2.LINE_AA)


def main() -> None:
    """Restore the video up to the chosen frame with the default settings, and write the figure."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('video', type=Path, help='the webcam clip')
    video = parser.parse_args().video
    with tempfile.TemporaryDirectory() as folder:
        results = Path(folder, 'results')
        if dlvr(['restore', str(video), '--end', str(FRAME + 1), '--write', 'frames', '-o', str(results)]):
            raise SystemExit(1)
        restored = cv2.imread(str(max(results.glob('*.png'))))
    frame = next(islice(read_video(video), FRAME, None))
    bicubic = cv2.resize(frame, None, fx=SCALE, fy=SCALE, interpolation=cv2.INTER_CUBIC)
    columns = [
        np.vstack([panel(image, *corner, '' if row else label) for row, corner in enumerate(CORNERS)])
        for label, image in (('Bicubic', bicubic), (DEFAULT_MODEL, restored))
    ]
    cv2.imwrite(str(TARGET), np.hstack(columns), [cv2.IMWRITE_JPEG_QUALITY, 90])


if __name__ == '__main__':
    main()
