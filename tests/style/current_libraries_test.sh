#!/bin/sh
# Checks that the sources which use gRPC, protobuf's reflection or cpp-httplib still compile
# with conda-forge's current versions. It generates no code and links nothing.
set -eu
if [ "${1-}" = --compile ]; then  # CMake calls the compiler through this.
  shift
  case " $* " in *" c++-header "*) exec "$@" ;; esac
  exec "$@" -fsyntax-only
fi
cd "$(dirname "$0")/../.."
command -v micromamba >/dev/null || { echo "skipped: this needs micromamba"; exit 77; }
. packaging/dependencies.sh
use_conda build
cmake --preset portable -B build/current \
  "-DCMAKE_CXX_COMPILER_LAUNCHER=sh;$PWD/tests/style/current_libraries_test.sh;--compile" >/dev/null

sources=$(grep -rlE --include='*.cc' \
  '#include .(google/protobuf/(descriptor|message|text_format|util/)|grpc|httplib)|[rR]eflection\(\)|[dD]escriptor\(\)' \
  "$PWD/client" "$PWD/common" "$PWD/server" "$PWD/tools")
cd build/current
units=$(grep -rlF --include='unity_*.cxx' "$sources" client common server tools | sed 's/$/.o/')
[ -n "$units" ]
ninja $units
