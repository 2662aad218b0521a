"""Tone mapping from HDR video (PQ or HLG) to SDR BT.709 frames."""

import numpy as np

from dlvr_plugin.core.errors import InvalidValueError

_WHITE = 100.0  # the luminance in cd/m2 that maps to 1.0
_PEAK = 1000.0  # cd/m2 mapped to white unless the file specifies a higher peak; also the peak of HLG displays
_TO_BT709 = np.array(  # from BT.2020 primaries, in linear light
    [[1.660491, -0.587641, -0.072850], [-0.124550, 1.132900, -0.008349], [-0.018151, -0.100579, 1.118730]], np.float32
)
_DISPLAY_GAMMA = 2.4


class ToneMapper:
    """Converts BT.2100 HDR frames to BT.709, matching FFmpeg's zscale and tonemap=hable:desat=0 filters.

    ``transfer`` must be 'smpte2084' (PQ) or 'arib-std-b67' (HLG). For PQ, ``peak`` is the luminance in cd/m2 that maps
    to white. Values below 1000 are raised to 1000, which causes no clipping.

    Source: ITU-R BT.2100-2 for both transfers; Hable, Filmic Tonemapping Operators.
    """

    def __init__(self, transfer: str, *, peak: float = 0) -> None:
        self.transfer = transfer
        self._peak = max(peak, _PEAK) if transfer == 'smpte2084' else _PEAK
        codes = np.arange(65536) / 65535
        if transfer not in _LIGHT:
            raise InvalidValueError(f'transfer must be an HDR transfer function ({", ".join(_LIGHT)}), got {transfer}.')
        self._light = _LIGHT[transfer](codes).astype(np.float32)

    def __call__(self, rgb: np.ndarray) -> np.ndarray:
        """Tone-map a uint16 RGB frame (h, w, 3). The result has the same shape and type."""
        light = self._light[rgb] @ _TO_BT709.T
        strongest = np.maximum(light.max(axis=-1, keepdims=True), 1e-6)
        light *= _hable(strongest) / _hable(np.float32(self._peak / _WHITE)) / strongest
        return np.round(light.clip(0, 1) ** (1 / _DISPLAY_GAMMA) * 65535).astype(np.uint16)


def _pq_light(codes: np.ndarray) -> np.ndarray:
    """Convert PQ code values to display light, in units of 100 cd/m2."""
    powered = codes ** (1 / 78.84375)
    light = (np.maximum(powered - 0.8359375, 0) / (18.8515625 - 18.6875 * powered)) ** (1 / 0.1593017578125)
    return light * 10000 / _WHITE


def _hlg_light(codes: np.ndarray) -> np.ndarray:
    """Convert HLG code values to light on a 1000 cd/m2 display, in units of 100 cd/m2, per channel as in zscale."""
    a, b, c = 0.17883277, 0.28466892, 0.55991073
    scene_light = np.where(codes <= 0.5, codes**2 / 3, (np.exp((codes - c) / a) + b) / 12)
    return scene_light**1.2 * _PEAK / _WHITE


_LIGHT = {'smpte2084': _pq_light, 'arib-std-b67': _hlg_light}


def _hable(light: np.ndarray) -> np.ndarray:
    a, b, c, d, e, f = 0.15, 0.50, 0.10, 0.20, 0.02, 0.30
    return (light * (light * a + b * c) + d * e) / (light * (light * a + b) + d * f) - e / f
