#!/bin/sh
# install_pypi.sh FOLDER: makes a virtual environment with the packages that the
# tests labelled `pypi` need. Does nothing if FOLDER already has them.
set -eu
venv=$1
wanted=$("${PARLEY_PYTHON:-/usr/bin/python3}" - "$(dirname "$0")/../../python/pyproject.toml" <<'PYTHON'
import sys, tomllib
with open(sys.argv[1], "rb") as file:
    project = tomllib.load(file)["project"]
print(*project["dependencies"], *project["optional-dependencies"]["export"], "pytest", "pandas",
      "scikit-learn", "matplotlib", "safetensors", "tensorboard", "kubernetes-validate",
      "xgboost-cpu", "shap",
      "transformers", "peft", "timm", "flwr", "opacus", sep="\n")
PYTHON
)
[ "$(cat "$venv/installed.txt" 2>/dev/null)" = "$wanted" ] && exit 0
"${PARLEY_PYTHON:-/usr/bin/python3}" -m venv --clear "$venv"
echo "$wanted" >"$venv/wanted.txt"
# uv unpacks these gigabytes several times as fast as pip. It compiles no bytecode, so Python
# caches only that of the modules which the tests import.
"$venv/bin/pip" install --quiet --no-compile uv
"$venv/bin/uv" pip install --quiet --no-cache --python "$venv" --requirement "$venv/wanted.txt"
mv "$venv/wanted.txt" "$venv/installed.txt"
