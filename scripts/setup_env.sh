# Sourced by the other scripts. Sets PYTHON to the interpreter in .venv, where the plugin is installed.
# The first call creates the environment and downloads PyTorch (a few gigabytes).
# A script that also needs the test tools sets DLVR_EXTRAS='[test]' first.
# DLVR_CONSTRAINTS selects another constraints file for pip. If it is empty, the newest releases are installed.

is_windows() {  # Git Bash, MSYS2 or Cygwin
  [[ $OSTYPE == msys* || $OSTYPE == cygwin* ]]
}

find_python() {
  local candidate
  for candidate in python3.12 python3.11 python3.10 python3.13 python3.14 python3 python py; do
    if command -v "$candidate" >/dev/null &&
      "$candidate" -c 'import sys; sys.exit(not (3, 10) <= sys.version_info[:2] < (3, 15))' 2>/dev/null; then
      command -v "$candidate"
      return
    fi
  done
  echo 'Python 3.10 to 3.14 is required. Install it from python.org, or with: apt install python3 python3-venv' >&2
  return 1
}

setup_env() {
  local stamp=.venv/installed extras=${DLVR_EXTRAS:-} constraints=${DLVR_CONSTRAINTS-scripts/constraints.txt} wanted
  wanted=$(cat setup.py dlvr_plugin/core/version.py dlvr_plugin/basicsr_integration/import_hook.py \
    ${constraints:+"$constraints"} | cksum)
  PYTHON=$PWD/.venv/bin/python
  if is_windows; then PYTHON=$PWD/.venv/Scripts/python.exe; fi
  case $(cat "$stamp" 2>/dev/null) in "$wanted$extras"* | "$wanted[test]") return ;; esac
  local python=$PYTHON
  if [ ! -x "$PYTHON" ]; then python=$(find_python); fi
  echo "== Setting up .venv with $python (this can take several minutes)"
  if [ ! -x "$PYTHON" ]; then "$python" -m venv .venv; fi
  # Old versions of pip fail to build basicsr.
  "$PYTHON" -m pip install -qq ${constraints:+--constraint "$constraints"} --upgrade pip wheel
  if command -v nvidia-smi >/dev/null; then
    "$PYTHON" scripts/install_pytorch.py -qq ${constraints:+--constraint "$constraints"}
  fi
  "$PYTHON" scripts/install_basicsr.py
  # BasicSR is built from source, so its build tools also need the constraints.
  "$PYTHON" -m pip install -qq ${constraints:+--constraint "$constraints" --build-constraint "$constraints"} \
    --editable ".$extras"
  # Make BasicSR's own train.py and test.py load the plugin.
  "$PYTHON" -m dlvr_plugin.cli register
  echo "$wanted$extras" >"$stamp"
}

setup_env
