#!/usr/bin/env bash
# Checks the Python client. Set PYTHON to use another interpreter than python3.
#
#   python.sh --build   lints, checks types, builds the wheel and installs it afresh, if something has changed
#   python.sh           builds if something has changed, then runs the tests and the scenarios against that environment
#   python.sh --sync    the same, but the scenarios use the blocking API instead of tenure.aio
#   python.sh --moving  runs only the scenarios, in a namespace that is relayed and keeps moving
#
# TENURE_BIN names the server. The exit status is 77 if Python is missing.
set -euo pipefail
cd "$(dirname "$0")/../.."

case "${1:-}" in
"" | --build | --sync | --moving) ;;
*) echo "usage: $0 [--build | --sync | --moving]" >&2 && exit 2 ;;
esac

python=${PYTHON:-python3}
"$python" -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null ||
  { echo "SKIPPED the Python client: $python is not Python 3.15 or later with venv" >&2 && exit 77; }

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$target/ci/clients/python
package=$PWD/src/clients/python
installed=$work/installed/bin/python
TENURE_BIN=$(realpath -m "${TENURE_BIN:-$target/debug/tenure}")
export TENURE_BIN PYTHONPYCACHEPREFIX=$work/bytecode PIP_DISABLE_PIP_VERSION_CHECK=1
export RUFF_CACHE_DIR=$work/ruff MYPY_CACHE_DIR=$work/mypy
# Without bytecode, every start of a driver would compile the standard library again.
unset PYTHONPATH PYTHONDONTWRITEBYTECODE
mkdir -p "$work"

fingerprint() {
  { "$python" -VV && find "$@" -type f -exec cksum {} + | sort; } | cksum
}

build() {
  local tools=$work/tools/bin wanted
  rm -rf "$work/built" "$work/dist" "$work/installed"
  wanted=$(fingerprint "$package"/tools/*.txt)
  if [ "$(cat "$work/tools/fingerprint" 2>/dev/null)" != "$wanted" ]; then
    "$python" -m venv --clear "$work/tools"
    "$tools/pip" install -q --no-compile -U pip==26.3.1 \
      -r "$package/tools/lint-requirements.txt" -r "$package/tools/test-requirements.txt"
    echo "$wanted" >"$work/tools/fingerprint"
  fi
  (cd "$package" && "$tools/ruff" check && "$tools/ruff" format --check && "$tools/mypy" tenure examples tests tools)
  "$tools/pip" wheel -q --no-deps -w "$work/dist" "$package"
  "$python" -m venv --without-pip "$work/installed"
  "$tools/pip" --python "$installed" install -q --no-compile "$work"/dist/*.whl -r "$package/tools/test-requirements.txt"
  if ! "$installed" "$package/tools/reference.py" | diff "$package/REFERENCE.md" -; then
    echo "REFERENCE.md is out of date: $installed $package/tools/reference.py > $package/REFERENCE.md" >&2
    exit 1
  fi
  echo "$sources" >"$work/built"
}

sources=$(fingerprint "$package" scripts/clients/python.sh)
[ "$(cat "$work/built" 2>/dev/null)" = "$sources" ] || build
[ "${1:-}" != --build ] || exit 0

driver="'$installed' '$package/tests/scenario_driver.py'"
if [ "${1:-}" = --moving ]; then
  options=(--driver "$driver" --moving)
else
  "$installed" -m pytest -q -p no:cacheprovider "$package/tests"
  options=(--driver "$driver ${1:-}")
fi
tests/system/scenarios.py "${options[@]}" \
  --example "'$installed' '$package/examples/{}_example.py'" --example-source "$package/examples/{}_example.py"
