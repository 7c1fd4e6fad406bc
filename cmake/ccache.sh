#!/bin/sh
# Calls a compiler, through ccache if that is installed.
previous= header= included=
for word in "$@"; do
  case "$previous $word" in
    '-o '*.[gp]ch) header=$word ;;
    *' '*/cmake_pch.hxx) included=$word ;;
  esac
  # ccache makes other paths relative, but not this one.
  case "$previous $word" in '-Xclang '*/cmake_pch.hxx) word=${word#"$PWD/"} ;; esac
  shift
  set -- "$@" "$word"
  previous=$word
done
# ccache would hash an outdated precompiled header in place of its sources.
[ -z "$header" ] || rm -f "$header" "$header.sum"
[ -z "$CCACHE_DISABLE" ] && command -v ccache >/dev/null || exec "$@"
# Clang's precompiled header contains the path of its clone. Its checksum is therefore computed
# from its command and its inputs without that path, so that another clone hits too.
case $header in *.pch)
  ccache "$@" || exit
  if names=$(sed '1s/^[^:]*://; s/\\$//' "$header.d") &&
      texts=$(printf '%s\n' "$names" | xargs cat) &&
      inputs=$(printf '%s\n' "$@" "$texts" | sed "s|$CCACHE_BASEDIR||g"); then
    printf '%s\n' "$inputs" | sha1sum >"$header.sum"
  fi
  exit
esac
# ccache reads a checksum of the precompiled header for each source, and not its 200 MB.
for compiled in "$included.gch" "$included.pch"; do
  if [ -f "$compiled" ] && [ ! -f "$compiled.sum" ]; then
    sha1sum <"$compiled" >"$compiled.$$" && mv "$compiled.$$" "$compiled.sum"
  fi
done
exec ccache "$@"
