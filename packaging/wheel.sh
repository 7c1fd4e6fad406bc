#!/bin/sh
# wheel.sh BUILD OUT: makes the wheel parley-fl of the programs in BUILD/bundle,
# and prints its path. SOURCE_DATE_EPOCH is the time that its files get, PYTHON
# the one that makes it. With PARLEY_CLIENT_ONLY=1 there are no programs in it.
set -eu
top=$(cd "$(dirname "$0")/.." && pwd)
python=${PYTHON:-/usr/bin/python3}
mkdir -p "$2"
out=$(cd "$2" && pwd)
umask 022  # the files' modes are in the wheel
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

if [ "${PARLEY_CLIENT_ONLY-}" = 1 ]; then
  set --
else
  export PARLEY_BUNDLE="$work/bundle"
  tag=$("$python" -B "$top/packaging/gather.py" "$1" "$PARLEY_BUNDLE")
  set -- --plat-name "$tag"
fi

# A build leaves files where it builds.
mkdir "$work/source"
cp -R "$top/python" "$top/proto" "$work/source"
cd "$work/source/python"
rm -rf build ./*.egg-info
"$python" setup.py -q bdist_wheel "$@" --dist-dir "$work" >"$work/log" 2>&1 || {
  cat "$work/log" >&2; exit 1; }
wheel=$(basename "$work"/parley_fl-*.whl)
rm -f "$out"/parley_fl-*"$(echo "$wheel" | sed -E 's/.*(x86_64|aarch64|any)\.whl/\1/')".whl
mv "$work/$wheel" "$out"
echo "$out/$wheel"
