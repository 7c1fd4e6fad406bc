#!/bin/sh
# oldest_packages.sh BIN_DIR VENV: tests the oldest versions that the extra `tables` allows.
set -eu
here=$(dirname "$0")
/usr/bin/python3 -m venv "$2"
sed -n 's/>=/==/g; s/^tables = .//p' "$here/../../../python/pyproject.toml" | tr -d '],' |
  xargs "$2/bin/pip" install --quiet markdown-it-py openpyxl
export PARLEY_PYTHON="$2/bin/python"
for test in duckdb postgres table_files; do "$PARLEY_PYTHON" "$here/${test}_test.py" "$1"; done
