"""The ``dlvr restore`` job: input discovery, planning, resumable processing and output."""
