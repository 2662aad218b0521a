#!/usr/bin/env bash
exec python "$(dirname "$0")/quality/studies.py" against_gan "$@"
