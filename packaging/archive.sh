#!/bin/sh
# archive.sh BUILD OUT: makes an archive of the programs in BUILD/bundle with their libraries,
# and prints its path. SOURCE_DATE_EPOCH is the time that its files get.
set -eu
top=$(cd "$(dirname "$0")/.." && pwd)
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
tag=$("${PYTHON:-/usr/bin/python3}" -B "$top/packaging/gather.py" "$1" "$work/bundle")
name=parley-$(sed -n 's/^version = "\(.*\)"/\1/p' "$top/python/pyproject.toml")-$tag
mv "$work/bundle" "$work/$name"
cp "$top/LICENSE" "$work/$name"
if [ -d "$work/$name/man1" ]; then  # man finds share/man beside a folder on the PATH.
  mkdir -p "$work/$name/share/man"
  mv "$work/$name/man1" "$work/$name/share/man"
fi
mkdir -p "$2"
tar -C "$work" --sort=name --mtime="@${SOURCE_DATE_EPOCH:-$(date +%s)}" --owner=0 --group=0 \
  --numeric-owner --mode=u+w,go=u-w --use-compress-program='gzip -n' -cf "$2/$name.tar.gz" "$name"
echo "$2/$name.tar.gz"
