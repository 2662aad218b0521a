"""Serializes scores as JSON, which has no words for infinity and NaN."""

import json
import math
from typing import Any

_INFINITY = '@infinity@'


def format_json(content: Any) -> str:
    """Serialize an evaluation or other data as JSON, with 1e999 for infinity and null for NaN."""
    text = json.dumps(_mark_non_finite(content), indent=1, allow_nan=False)
    return text.replace(f'"{_INFINITY}"', '1e999').replace(f'"-{_INFINITY}"', '-1e999') + '\n'


def _mark_non_finite(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _mark_non_finite(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_mark_non_finite(item) for item in value]
    if isinstance(value, float) and math.isnan(value):
        return None
    return '-' * (value < 0) + _INFINITY if isinstance(value, float) and math.isinf(value) else value
