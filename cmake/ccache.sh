#!/bin/sh
# Calls a compiler through ccache.
previous= header=
for word in "$@"; do
  case "$previous $word" in '-o '*.[gp]ch) header=$word ;; esac
  previous=$word
done
[ -n "$header" ] || exec ccache "$@"
# ccache would hash an outdated precompiled header in place of its sources.
rm -f "$header" "$header.sum"
ccache "$@" || exit
# ccache reads this checksum for each source, and not the header's 200 MB.
sha1sum <"$header" >"$header.sum"
