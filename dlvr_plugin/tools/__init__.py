"""The conveniences of the ``dlvr`` command. BasicSR's scripts do not import them.

- ``restoration``, with ``engine`` and ``video_writing``: ``dlvr restore``, and the export to ONNX.
- ``scoring`` and ``report``: ``dlvr evaluate``, ``dlvr figure`` and ``dlvr report``.
- ``scaffold``: ``dlvr options new``, ``schema`` and ``table``.
- ``conversion``: ``dlvr convert`` and ``dlvr blend``.
- ``sweep`` and ``survey``: ablation studies and user studies.
"""
