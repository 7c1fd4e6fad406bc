#!/bin/sh
# deb.sh BUILD OUT: makes the Debian packages parley and parley-dev of what is
# built in BUILD, and prints their paths. SOURCE_DATE_EPOCH is their files' time.
set -eu
mkdir -p "$2"
out=$(cd "$2" && pwd)
umask 022  # the files' modes are in the packages
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$1"
cpack -G DEB -B "$work" >"$work/log" 2>&1 || { tail -n 30 "$work/log" >&2; exit 1; }
for package in "$work"/*.deb; do
  mv "$package" "$out"
  echo "$out/${package##*/}"
done
