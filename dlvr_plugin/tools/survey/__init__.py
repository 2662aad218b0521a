"""Blind user studies on evaluated frames: study design, web pages, answer storage and statistics."""
