"""Backward compatibility: old import paths, and jobs that earlier versions started."""
