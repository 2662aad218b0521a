name: test

on:
  push:
  pull_request:

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        python: ['3.10', '3.11', '3.12', '3.13', '3.14']
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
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
      - name: Set up, check and test
        run: bash scripts/test.sh

  other-systems:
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
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: '3.12'
      - name: Set up, check and run the fast tests
        run: |
          python -m venv .venv
          bash scripts/test.sh -m 'not slow'
