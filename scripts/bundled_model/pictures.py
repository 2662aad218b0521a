"""Source images for synthetic clips: redistributable photographs and generated collages.

All images are uint8 RGB arrays of shape (h, w, 3).
"""

import string
from collections.abc import Sequence
from pathlib import Path

import cv2
import matplotlib as mpl
import numpy as np
from PIL import Image, ImageDraw, ImageFont

from dlvr_plugin.data.preparation.demo_clips import load_photograph

# According to the skimage.data docstrings, these images are public domain, CC0, or have no known restrictions.
# Photographs of people are listed twice to sample them more often.
PHOTOGRAPHS = (
    'astronaut', 'astronaut', 'brick', 'camera', 'camera', 'chelsea', 'coffee', 'coins', 'grass', 'gravel',
    'immunohistochemistry', 'rocket', 'text',
)  # fmt: skip
PORTRAIT = Path(mpl.get_data_path()) / 'sample_data/grace_hopper.jpg'  # US Navy photograph, public domain
FONTS = sorted(path for path in Path(mpl.get_data_path()).glob('fonts/ttf/DejaVu*') if 'Display' not in path.name)
SIDE = 384  # image height and width
_CANVAS = 2 * SIDE  # 2x supersampling makes edges as smooth as in a real photograph
_SHAPES = ('ellipse', 'polygon', 'box', 'text', 'lines', 'lattice')


def load_photographs(files: Sequence[Path]) -> list[np.ndarray]:
    """Load the sample photographs from scikit-image and matplotlib, plus the given files."""
    named = [np.asarray(Image.open(path).convert('RGB')) for path in (PORTRAIT, *files)]
    return [*map(load_photograph, PHOTOGRAPHS), *named]


def cut_photograph(photos: Sequence[np.ndarray], random: np.random.Generator, side: int = SIDE) -> np.ndarray:
    """Return a random square crop of a photograph scaled by 0.4 to 1, with reflection padding if it is too small."""
    factor = random.uniform(0.4, 1)
    photo = cv2.resize(photos[random.integers(len(photos))], None, fx=factor, fy=factor, interpolation=cv2.INTER_AREA)
    rows, columns = (max(side - length, 0) for length in photo.shape[:2])
    photo = cv2.copyMakeBorder(photo, rows, rows, columns, columns, cv2.BORDER_REFLECT_101)
    top, left = (random.integers(length - side + 1) for length in photo.shape[:2])
    return photo[top : top + side, left : left + side]


def draw_plain(_photos: Sequence[np.ndarray], random: np.random.Generator) -> np.ndarray:
    """Return an image of a few flat, saturated shapes on a gradient, to mimic untextured titles and cartoons."""
    corners = random.uniform(-60, 315, (2, 2, 3)).clip(0, 255).astype(np.uint8)
    canvas = Image.fromarray(corners).resize((_CANVAS, _CANVAS), Image.Resampling.BICUBIC)
    for side in random.integers(60, 300, random.integers(4, 24)).tolist():
        color = tuple(random.integers(-60, 315, 3).clip(0, 255).tolist())
        place = tuple(random.integers(_CANVAS - side, size=2).tolist())
        canvas.paste(color, place, draw_shape(random.choice(_SHAPES[:-1]), side, random))
    return np.asarray(canvas.reduce(2))


def draw_collage(
    photos: Sequence[np.ndarray], random: np.random.Generator, num_shapes: tuple[int, int] = (30, 400)
) -> np.ndarray:
    """Return a collage of overlapping shapes, letters and lattices. As in natural scenes, most objects are small."""
    textures = [cv2.resize(cut_photograph(photos, random), (_CANVAS,) * 2, interpolation=cv2.INTER_CUBIC) for _ in 'ab']
    canvas = Image.fromarray(textures[0])
    shares, saturation = random.dirichlet([0.7] * len(_SHAPES)), random.uniform(3, 40)
    sides = 1 / random.uniform(1 / 500, 1 / 30, random.integers(*num_shapes))
    for side in sorted(sides.astype(int).tolist(), reverse=True):
        mask = draw_shape(random.choice(_SHAPES, p=shares), side, random)
        top, left = random.integers(_CANVAS - side, size=2)
        texture = textures[random.integers(2)][top : top + side, left : left + side].astype(np.float32)
        color = random.uniform(10, 245) + random.normal(0, saturation, 3)
        fill = color + random.choice([0, 0.2, 0.5, 1]) * (texture - texture.mean((0, 1)))
        place = tuple((random.integers(_CANVAS, size=2) - side // 2).tolist())
        canvas.paste(Image.fromarray(fill.clip(0, 255).astype(np.uint8)), place, mask)
    blurred = cv2.GaussianBlur(np.asarray(canvas), (0, 0), random.uniform(0.4, 1.1))
    return cv2.resize(blurred, (SIDE, SIDE), interpolation=cv2.INTER_AREA)


def draw_shape(kind: str, side: int, random: np.random.Generator) -> Image.Image:
    """Return a square mask that is 255 inside a random shape of the given kind."""
    mask = Image.new('L', (side, side))
    draw = ImageDraw.Draw(mask)
    inset = random.uniform(0, 0.4) * side
    if kind == 'ellipse':
        draw.ellipse((0, inset, side - 1, side - inset), fill=255)
        return mask.rotate(random.uniform(0, 180), Image.Resampling.BILINEAR)
    if kind == 'polygon':
        draw.polygon(random.uniform(0, side, 2 * random.integers(3, 6)).tolist(), fill=255)
    elif kind == 'box':
        draw.rectangle((inset, 0, side - inset, side), fill=255)
    elif kind == 'text':
        font = ImageFont.truetype(FONTS[random.integers(len(FONTS))], int(random.integers(20, 25 + side // 3)))
        letters = random.choice([*string.ascii_letters, *string.digits, *'    .,'], (random.integers(1, 6), 20))
        draw.text((0, 0), '\n'.join(map(''.join, letters)), fill=255, font=font)
    elif kind == 'lines':
        draw.line(random.uniform(0, side, 6).tolist(), fill=255, width=int(random.integers(2, 9)))
        draw.arc((0, inset, side, side - inset), *random.uniform(0, 360, 2), fill=255, width=int(random.integers(2, 9)))
    else:  # a grid like the windows of a building, or stripes if the cells touch
        rows, columns = (np.arange(side) / random.uniform(9, 45) % 1 < random.uniform(0.3, most) for most in (0.8, 1.3))
        return Image.fromarray(np.outer(rows, columns)).convert('L').rotate(random.normal(0, 8))
    return mask


def draw_cartoon(_photos: Sequence[np.ndarray], random: np.random.Generator) -> np.ndarray:
    """Return flat shapes with dark, curved outlines, and outlined captions, as in animation and subtitles."""
    side = 2 * _CANVAS
    saturation, ink = random.uniform(10, 70), random.uniform(0, 60, 3).tolist()
    canvas = cv2.resize(random.uniform(30, 240, (2, 2, 3)).astype(np.uint8), (side, side))
    angles = np.linspace(0, 2 * np.pi, 200)
    for radius in sorted(1 / random.uniform(1 / 500, 1 / 30, random.integers(25, 90)), reverse=True):
        waves = sum(random.normal(0, 0.35 / k) * np.sin(k * angles + random.uniform(0, 7)) for k in range(2, 7))
        points = (
            radius * (1 + waves)[:, None] * np.stack((np.cos(angles), np.sin(angles)), 1) * random.uniform(0.5, 1.5, 2)
        )
        path = (16 * (points + random.uniform(0, side, 2))).astype(np.int32)  # with four fractional bits
        if random.random() < 0.65:
            color = (random.uniform(40, 240) + random.normal(0, saturation, 3)).clip(0, 255).tolist()
            cv2.fillPoly(canvas, [path], color, cv2.LINE_AA, 4)
        else:
            path = path[: random.integers(20, 120)]
        if random.random() < 0.8:
            cv2.polylines(canvas, [path], False, ink, int(random.integers(4, 20)), cv2.LINE_AA, 4)
    image = Image.fromarray(canvas)
    for _ in range(random.integers(3)):
        size = int(random.integers(70, 200))
        text = ''.join(
            random.choice([*2 * string.ascii_lowercase, *string.ascii_uppercase, *string.digits, *' ' * 15], 30)
        )
        font, place = (
            ImageFont.truetype(FONTS[random.integers(len(FONTS))], size),
            (0, int(random.integers(side - size))),
        )
        ImageDraw.Draw(image).text(place, text, 'white', font, stroke_width=size // 14, stroke_fill='black')
    return cv2.GaussianBlur(np.asarray(image.reduce(2)), (0, 0), 0.6)
