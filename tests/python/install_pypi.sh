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
      "xgboost-cpu", "shap", "statsmodels", *project["optional-dependencies"]["tables"], "openpyxl",
      "transformers", "peft", "timm", "flwr", "opacus", "lightning", "markdown-it-py",
      "grpcio-health-checking",  # Only the oldest Flower needs it.
      sep="\n")
PYTHON
)
# Flower apps are also tested with the oldest release that they support.
add_oldest_flower() {
  oldest=$(sed -n 's/^OLDEST, NEWEST = "\([0-9.]*\)".*/\1/p' \
    "$(dirname "$0")/../../python/parley/_flower/internals.py")
  [ -d "$venv/oldest-flower/flwr-$oldest.0.dist-info" ] ||
    "$venv/bin/uv" pip install --quiet --no-cache --system-certs --python "$venv" --no-deps \
      --target "$venv/oldest-flower" "flwr==$oldest.0"
}
if [ "$(cat "$venv/installed.txt" 2>/dev/null)" = "$wanted" ]; then
  add_oldest_flower
  exit 0
fi
"${PARLEY_PYTHON:-/usr/bin/python3}" -m venv --clear "$venv"
echo "$wanted" >"$venv/wanted.txt"
# uv installs these gigabytes faster than pip, and leaves it to Python to compile the modules that
# the tests import. It does not read pip's settings, so name a mirror in UV_DEFAULT_INDEX.
"$venv/bin/pip" install --quiet --no-compile 'uv>=0.13'
UV_HTTP_TIMEOUT=${UV_HTTP_TIMEOUT-180} "$venv/bin/uv" pip install --quiet --no-cache \
  --system-certs --python "$venv" --requirement "$venv/wanted.txt"
add_oldest_flower
mv "$venv/wanted.txt" "$venv/installed.txt"
