name: test

on:
  push:
  pull_request:
  schedule:
    - cron: '17 4 * * 1'
  workflow_dispatch:

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        python: ['3.10', '3.11', '3.12', '3.13', '3.14']
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      # The runner includes Chromium. Without it, the browser tests would be skipped.
      - name: Check that Chromium is installed
        run: chromium --version
      # The setup script reuses an existing environment. Without one, it would pick the runner's own Python 3.12.
      - name: Create the environment with the matrix Python version
        run: |
          python -m venv .venv
          .venv/bin/python --version | grep -F 'Python ${{ matrix.python }}.'
      - name: Set up, check and test, with the slow tests on one Python version
        run: bash scripts/test.sh -m "${{ matrix.python == '3.12' && 'slow or not slow' || 'not slow' }}"

  # Reports a breaking release of a dependency before the bounds in scripts/constraints.txt are raised.
  newest-releases:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    env:
      DLVR_CONSTRAINTS: ''
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: '3.14'
      - name: Set up without constraints, check and test
        run: |
          python -m venv .venv
          bash scripts/test.sh
          bash scripts/test.sh --slow

  lower-bounds:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: '3.10'
      - name: Set up with the lower bounds of setup.py, and run the fast tests
        run: |
          export DLVR_CONSTRAINTS=$RUNNER_TEMP/lowest.txt DLVR_EXTRAS='[test]'
          grep -oE '[A-Za-z-]+>=[0-9.]+' setup.py | sed 's/>=/==/' | cat - scripts/constraints.txt > "$DLVR_CONSTRAINTS"
          python -m venv .venv
          source scripts/setup_env.sh
          OMP_NUM_THREADS=1 "$PYTHON" -m pytest -q --numprocesses 2 --dist loadfile

  # The oldest versions that docs/basicsr.md promises for forks.
  oldest-fork:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: '3.10'
      - name: Set up an old BasicSR
        run: |
          pip install torch==1.13.1 torchvision==0.14.1 'numpy<2' 'opencv-python-headless<4.10' 'scikit-image<0.23' \
            'setuptools<70' wheel cython addict future lmdb pyyaml tqdm
          pip install --no-deps --no-build-isolation basicsr==1.3.3
      - name: Install the plugin as the docs describe, and train
        run: |
          pip install --no-deps -e .
          pip install safetensors filelock
          dlvr register
          python scripts/check_minimal_install.py

  other-systems:
    if: github.event_name != 'schedule'
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    defaults:
      run:
        shell: bash  # Git Bash on Windows
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: '3.12'
      - name: Set up, check and run the fast tests
        run: |
          python -m venv .venv
          bash scripts/test.sh -m 'not slow'
      # The tests use the CPU, because the runner's virtual GPU is unreliable.
      - name: Restore a clip on the Apple GPU
        if: runner.os == 'macOS'
        continue-on-error: true
        run: |
          .venv/bin/python -c "import pathlib, tests.conftest as c; c.make_clip(pathlib.Path('clip'), 5, (48, 64))"
          .venv/bin/dlvr restore clip --devices mps -o restored
