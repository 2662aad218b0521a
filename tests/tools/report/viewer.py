"""Browser automation for the report's viewer."""

import cv2
import numpy as np


def pixel(page, x=0.5, y=0.5, selector='#stage'):
    """Return the rendered RGB color at a position given as fractions of an element's size."""
    content = np.frombuffer(page.locator(selector).screenshot(), np.uint8)
    image = cv2.cvtColor(cv2.imdecode(content, cv2.IMREAD_COLOR), cv2.COLOR_BGR2RGB)
    return tuple(int(value) for value in image[int(y * image.shape[0]), int(x * image.shape[1])])


def choose_mode(page, mode):
    page.locator(f'#modes label:has([value="{mode}"])').click()
