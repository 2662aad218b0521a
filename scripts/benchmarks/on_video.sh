#!/usr/bin/env bash
exec python "$(dirname "$0")/quality/studies.py" on_video "$@"
