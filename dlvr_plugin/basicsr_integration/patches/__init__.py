"""Patches for BasicSR. Each module states what it replaces and why.

``registration`` applies it at import, or ``bug_fixes`` or ``scripts.script_run`` applies it when a run starts.
"""
