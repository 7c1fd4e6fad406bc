#!/bin/sh
# Checks that the sources which use gRPC, protobuf's reflection or cpp-httplib still compile
# with conda-forge's current versions. It generates no code and links nothing.
set -eu

# CMake calls the compiler through this, in the build folder. Other sources get an empty object.
if [ "${1-}" = --compile ]; then
  shift
  case " $* " in *" c++-header "*) exec "$@" ;; esac
  previous=
  for word in "$@"; do
    case $previous in -o) : >"$word" ;; -c) source=$word ;; esac
    previous=$word
  done
  grep -qxF "$source" selected || grep -qFf selected "$source" || exit 0
  echo "$source" >>checked
  exec "$@" -fsyntax-only
fi

cd "$(dirname "$0")/../.."
command -v micromamba >/dev/null || { echo "skipped: this needs micromamba"; exit 77; }
. packaging/dependencies.sh
use_conda build
rm -rf build/current
cmake --preset portable -B build/current \
  "-DCMAKE_CXX_COMPILER_LAUNCHER=sh;$PWD/tests/style/current_libraries_test.sh;--compile" >/dev/null
grep -rlE --include='*.cc' \
  '#include .(google/protobuf/(descriptor|message|text_format|util/)|grpc|httplib)|[rR]eflection\(\)|[dD]escriptor\(\)' \
  "$PWD/client" "$PWD/common" "$PWD/server" "$PWD/tools" >build/current/selected
ninja -C build/current --quiet -k 0 parley_cli parley_client_program parley_server_program
[ -s build/current/checked ]
echo "$(wc -l <build/current/checked) units compile."
