"""The plugin version, which ``setup.py`` also reads."""

__version__ = '0.12.0'
