"""Opens what users have stored with earlier releases. No other package knows about those releases.

Each reader calls one function here, and then sees only the current format. The modules work on plain values, and do
not import PyTorch. ``tests/stored`` has files of every release.
"""
