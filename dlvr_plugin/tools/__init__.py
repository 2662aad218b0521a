"""Conveniences beyond the plugin: restoring videos, reports, sweeps and user studies. Only ``cli`` imports them."""
