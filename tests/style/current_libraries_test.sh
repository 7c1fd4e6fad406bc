#!/bin/sh
# Checks that the sources which use protobuf's reflection, gRPC or cpp-httplib still compile with
# conda-forge's current versions, whose interfaces differ from Debian's. It generates no code.
set -eu

# CMake calls the compiler through this, in the build folder. Sources that are not selected
# get an empty object.
if [ "${1-}" = --compile ]; then
  shift
  previous=
  for word in "$@"; do
    case $previous in -o) : >"$word" ;; -c) source=$word ;; esac
    previous=$word
  done
  case $source in
    */common/precompiled/*.hxx.cxx) exec "$@" ;;
    */Unity/*)  # It includes several sources, of which only the selected ones stay.
      includes=$(grep -Ff selected "$source") || exit 0
      echo "$includes" >"$source"
      grep -oFf selected "$source" >>checked ;;
    *) grep -xF "$source" selected >>checked || exit 0 ;;
  esac
  exec "$@" -fsyntax-only
fi

cd "$(dirname "$0")/../.."
sources=$(grep -rlE --include='*.cc' --exclude-dir=tests \
  '#include .grpc|httplib::|[dD]escriptor\(\)|FieldDescriptor|GetTypeName' \
  client common server tools $(find . -maxdepth 1 -name modules -printf %P))
command -v micromamba >/dev/null || { echo "skipped: this needs micromamba"; exit 77; }
. packaging/dependencies.sh
use_conda build
rm -rf build/current
# CMake has no flags for the build type Check, so nothing is optimized.
cmake --preset portable -B build/current -DCMAKE_BUILD_TYPE=Check \
  "-DCMAKE_CXX_COMPILER_LAUNCHER=sh;$PWD/tests/style/current_libraries_test.sh;--compile" >/dev/null
for source in $sources; do echo "$PWD/$source"; done | sort >build/current/selected
ninja -C build/current --quiet -k 0 parley_cli parley_modules_program parley_modules_server \
  parley_no_modules
sort build/current/checked | diff build/current/selected -
echo "$(wc -l <build/current/checked) sources compile."
