#!/bin/sh
# oldest_trainers.sh VENV: tests the callbacks with the oldest releases that they accept.
set -eu
package=$(dirname "$0")/../../python
oldest() { sed -n "s/^OLDEST = \"\(.*\)\"/$1==\1.*/p" "$package/parley/$1.py"; }
"$1/bin/uv" pip install --quiet --system-certs --python "$1" --no-deps --target "$1/oldest-trainers" \
  "$(oldest transformers)" "$(oldest lightning)" 'tokenizers==0.21.*' 'huggingface-hub<1' 'peft==0.15.*'
export PYTEST_DISABLE_PLUGIN_AUTOLOAD=1  # The older packages lack the plugins of the newer ones.
PYTHONPATH=$1/oldest-trainers:$PYTHONPATH "$1/bin/python" -m pytest -q -p no:cacheprovider \
  "$package"/tests/test_loop*.py -k '(trainer or lightning) and not served'
