#!/bin/sh
# Calls a compiler, through ccache if that is installed.
previous= header= included=
for word in "$@"; do
  case "$previous $word" in
    '-o '*.[gp]ch) header=$word ;;
    *' '*/cmake_pch.hxx) included=$word ;;
  esac
  previous=$word
done
# ccache would hash an outdated precompiled header in place of its sources.
[ -z "$header" ] || rm -f "$header" "$header.sum"
[ -z "$CCACHE_DISABLE" ] && command -v ccache >/dev/null || exec "$@"
# ccache reads a checksum of the precompiled header for each source, and not its 200 MB.
for compiled in "$included.gch" "$included.pch"; do
  if [ -f "$compiled" ] && [ ! -f "$compiled.sum" ]; then
    sha1sum <"$compiled" >"$compiled.$$" && mv "$compiled.$$" "$compiled.sum"
  fi
done
exec ccache "$@"
