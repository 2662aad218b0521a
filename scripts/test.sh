#!/usr/bin/env bash
# Set up the environment if needed, then run the static checks and the quick tests.
# Usage: scripts/test.sh [--slow] [PYTEST FLAGS]. With --slow, run the remaining tests instead, which write 20 GB.
set -euo pipefail
cd "$(dirname "$0")/.."
DLVR_EXTRAS='[test]'
source scripts/setup_env.sh

if [ "${1:-}" = --slow ]; then
  shift
  selection='slow or extended' report=build/slow_tests.xml
  # The slow tests fork processes or send POSIX signals.
  if is_windows; then selection='extended and not slow'; fi
else
  selection='not slow and not extended' report=build/tests.xml
  "$PYTHON" -m ruff check .
  "$PYTHON" -m ruff format --check --quiet .
  "$PYTHON" -m mypy --platform win32 --cache-dir .mypy_cache/win32 &
  "$PYTHON" -m mypy --platform linux || { wait; exit 1; }
  wait $!
fi
# Precompile the code. If bytecode caching is disabled, every test subprocess would otherwise compile it again.
"$PYTHON" -m compileall -q dlvr_plugin tests
# Let glibc reuse freed tensors instead of returning their pages to the system after every operator.
export MALLOC_MMAP_THRESHOLD_=33554432 MALLOC_TRIM_THRESHOLD_=268435456
# Single-threaded workers are the fastest. More than eight would mainly use more memory.
OMP_NUM_THREADS=1 "$PYTHON" -m pytest -q -m "$selection" --numprocesses auto --maxprocesses 8 --dist loadfile \
  --no-loadscope-reorder --durations=10 --junitxml=$report "$@"
