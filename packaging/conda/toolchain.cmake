# Builds with the compiler and libraries that `environment.sh build` has put into build/conda.
get_filename_component(conda ${CMAKE_CURRENT_LIST_DIR}/../../build/conda ABSOLUTE)
if(NOT conda_libraries)
  set(conda_libraries ${conda}/build)
  set(CMAKE_CXX_COMPILER ${conda}/build/bin/x86_64-conda-linux-gnu-g++)
endif()
list(PREPEND CMAKE_PREFIX_PATH ${conda_libraries})
include_directories(BEFORE SYSTEM ${conda_libraries}/include)
set(CMAKE_IGNORE_PREFIX_PATH /usr /usr/local /)  # The system's libraries must not be mixed in.
set(PKG_CONFIG_EXECUTABLE ${conda}/build/bin/pkg-config.bin CACHE FILEPATH "")
set(ENV{PKG_CONFIG_LIBDIR} ${conda_libraries}/lib/pkgconfig)
unset(ENV{PKG_CONFIG_PATH})
# Abseil and protobuf were compiled with NDEBUG, which changes their binary interface.
# PARLEY_CHECK does not depend on it.
set(CMAKE_CXX_FLAGS_INIT -DNDEBUG)
set(CMAKE_EXE_LINKER_FLAGS_INIT "-Wl,-rpath-link,${conda_libraries}/lib")
set(PARLEY_DEBIAN_FILES ${conda}/debian)
