#!/bin/sh
# Runs gossip and a fit with the installed programs. It needs only a shell and grep.
#
# usage: gossip_and_fit.sh PARLEY EXAMPLES
set -eu
parley=$1 examples=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

expect() {  # expect PATTERN COMMAND...
  pattern=$1; shift
  "$@" >"$work/output" 2>&1 && grep -qE "$pattern" "$work/output" && return
  cat "$work/output" >&2
  echo "'$*' has failed, or has not printed $pattern" >&2
  exit 1
}

expect 'round +8/8 .*accuracy (9[0-9]|100)[.].* consensus' "$parley" run "$examples/mixture_quick.textproto" \
  --dir "$work/gossip" --set 'gossip={topology {ring {}}}'
# The coefficient of sex is from R's glm on the pooled rows.
expect '0[.]83419728' "$parley" fit 'exang ~ age + sex' --family binomial --json \
  "$examples/data/heart/cleveland.csv" "$examples/data/heart/hungarian.csv"
