"""Implementation of ``dlvr restore``: input discovery, job planning, resumable inference and output writing."""
