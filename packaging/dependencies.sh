# Functions that provide Parley's dependencies from apt or conda-forge. Source this file in
# the repository's root. To work by hand with conda-forge: . packaging/dependencies.sh; use_conda build tests

die() { echo "$*" >&2; exit 1; }

case ${PARLEY_DEPENDENCIES-} in
  apt | conda | '') ;;
  *) die "PARLEY_DEPENDENCIES must be apt or conda, not '$PARLEY_DEPENDENCIES'." ;;
esac

unpack_from_debian() {  # unpack_from_debian PACKAGE
  cmake -DPACKAGE="$1" -P packaging/conda/debian_files.cmake
}

use_conda() {  # use_conda ENVIRONMENT...: creates them, and makes builds and tests use them
  sh packaging/conda/environment.sh "$@" || return
  PATH=$PWD/build/conda/build/bin:$PATH
  case " $* " in *" tests "*)
    PATH=$PWD/build/conda/tests/bin:$PATH
    export PARLEY_PYTHON="$PWD/build/conda/tests/bin/python3" ;;
  esac
  export CMAKE_TOOLCHAIN_FILE="$PWD/packaging/conda/toolchain.cmake"
  unpack_from_debian libjs-chart.js
}

# Provides what build/release needs. The options are those of docker/install-packages.sh.
provide_dependencies() {
  configured=
  if [ -f build/release/build.ninja ]; then
    configured=apt
    if grep -q conda/toolchain.cmake build/release/CMakeCache.txt; then configured=conda; fi
  fi
  chosen=${PARLEY_DEPENDENCIES:-$configured}
  [ "${configured:-$chosen}" = "$chosen" ] ||
    die "build/release was configured for $configured. To use $chosen, remove that folder."
  if [ "$chosen" != conda ]; then
    status=0
    sh docker/install-packages.sh "$@" || status=$?
    if [ $status -ne 3 ] || [ -n "$chosen" ]; then return $status; fi
    echo "Using conda-forge instead, which needs no root."
  fi
  case ${1-} in
    --without-tests) use_conda build ;;
    *) use_conda build tests ;;
  esac
}

build_target() {  # build_target PRESET TARGET: sets $build to the preset's folder
  build=build/$1
  [ -f "$build/build.ninja" ] || cmake --preset "$1" -DPARLEY_TESTS=OFF -DPARLEY_BENCH=OFF >/dev/null
  cmake --build "$build" --target "$2"
}

build_bundle() {  # build_bundle [arm64]: builds the programs of the wheel and the archive
  if [ "${PARLEY_DEPENDENCIES-}" = apt ]; then
    build_target release bundle
  else
    use_conda build ${1:+arm64-tools arm64-libraries}
    build_target "portable${1:+-arm64}" bundle
  fi
}
