#!/bin/sh
# Creates environments of locked conda-forge packages in build/conda. It needs no root,
# but micromamba, mamba or conda.
#
#   environment.sh NAME...           create those of NAME.lock that are missing or stale
#   environment.sh --update NAME...  rewrite NAME.lock with the newest packages that fit
set -eu
here=$(cd "$(dirname "$0")" && pwd)
folder=$(dirname "$(dirname "$here")")/build/conda
export CONDA_PKGS_DIRS="${CONDA_PKGS_DIRS:-$folder/downloads}"

die() { echo "$*" >&2; exit 1; }
field() { sed -n "s/^# $1: //p" "$lock"; }

solve() {  # solve CREATE_OPTION...
  [ "$(uname -sm)" = "Linux x86_64" ] ||
    die "The conda-forge environment is locked only for Linux x86_64, not for $(uname -sm). See docs/packages.md."
  tool=$(command -v micromamba || command -v mamba || command -v conda) ||
    die "Building from conda-forge requires micromamba, mamba or conda on the PATH. Install one (https://mamba.readthedocs.io), and try again."
  CONDA_SUBDIR=$(field Platform) "$tool" create --yes --prefix "$prefix" \
    --override-channels --channel conda-forge "$@" </dev/null
}

create() {
  ! cmp -s "$lock" "$prefix/lock" || return 0
  echo "Downloading $(field Purpose) from conda-forge into $prefix: $(field Size), listed in $lock."
  rm -rf "$prefix"
  mkdir -p "$folder"
  (solve --file "$lock") >"$prefix.log" 2>&1 || { tail -n 20 "$prefix.log" >&2; exit 1; }
  rm "$prefix.log"
  cp "$lock" "$prefix/lock"
}

update() {
  # The packages must install on the oldest supported system, whatever this one is.
  plan=$(export CONDA_OVERRIDE_GLIBC=2.28; prefix=$prefix.new; solve --dry-run --json $(field Requested))
  head=$(sed '/^# Size: /,$d' "$lock")
  packages=$(echo "$plan" | python3 -c 'import json, sys
plan = json.load(sys.stdin)["actions"]["LINK"]
print("# Size: %d packages, %d MB" % (len(plan), sum(each["size"] for each in plan) / 1e6))
print(*sorted("{name}={version}={build}[sha256={sha256}]".format(**each) for each in plan), sep="\n")')
  printf '%s\n' "$head" "$packages" >"$lock"
}

action=create
[ "${1-}" != --update ] || { action=update; shift; }
for name in "$@"; do
  lock=$here/$name.lock prefix=$folder/$name
  [ -f "$lock" ] || die "There is no environment '$name': $lock does not exist."
  $action
done
