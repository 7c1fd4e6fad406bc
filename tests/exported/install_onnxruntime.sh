#!/bin/sh
# install_onnxruntime.sh OUT: puts ONNX Runtime's library into OUT, for the tests
# of exported models: from PyPI, whose package has it. Without a network they are
# skipped.
set -eu
out=$1
[ -z "${PARLEY_ONNXRUNTIME-}" ] || { ln -sfn "$PARLEY_ONNXRUNTIME" "$out"; exit 0; }
ls "$out"/libonnxruntime.so* >/dev/null 2>&1 && exit 0
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
trap 'exit 1' HUP INT TERM
"${PARLEY_PYTHON:-/usr/bin/python3}" -m pip download --quiet --no-deps --only-binary :all: --dest "$folder" \
  'onnxruntime>=1.19' || { echo "skipped: pip cannot download onnxruntime"; exit 77; }
mkdir -p "$out"
cd "$folder"
"${PARLEY_PYTHON:-/usr/bin/python3}" -m zipfile -e onnxruntime-*.whl .
mv onnxruntime/capi/libonnxruntime.so* "$out"
