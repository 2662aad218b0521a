"""Backward compatibility with old import paths and with restoration jobs started by earlier versions."""
