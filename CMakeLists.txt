cmake_minimum_required(VERSION 3.25)
include(cmake/version.cmake)
project(parley VERSION ${PARLEY_VERSION} LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
# One folder for the programs, so that `parley` finds its fellows beside it.
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)

option(PARLEY_CORE "Build only the framework, without modules/" OFF)
option(PARLEY_TESTS "Build the tests" ON)
option(PARLEY_BENCH "Build the benchmarks" ON)
set(PARLEY_SANITIZE "" CACHE STRING "as -fsanitize takes it (CMakePresets.json); empty: none")
set(PARLEY_SANITIZE_OPTIMIZATION -O1 CACHE STRING "The optimization level of a sanitizer build")

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
# -O2 and no -DNDEBUG: assertions stay.
set(CMAKE_CXX_FLAGS_RELEASE "-O2")
# The standard library checks indices and optionals, so that tests find such faults without a
# sanitizer. All builds have this, because the tests run the same programs that users run.
add_compile_options(-D_GLIBCXX_ASSERTIONS)
if(PARLEY_SANITIZE)  # Optimizing instrumented code takes longer than it saves.
  set(CMAKE_CXX_FLAGS_RELEASE ${PARLEY_SANITIZE_OPTIMIZATION})
endif()

# For code that is never hot: see cmake/compile_time.cmake. Newer GCCs use a header that was
# precompiled with -O2 only if the machine options that -O2 implies are set.
set(implied)
set(target ${CMAKE_CXX_COMPILER_ID}-${CMAKE_SYSTEM_PROCESSOR})
if(target STREQUAL "GNU-x86_64" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 13)
  set(implied -munroll-only-small-loops -mvzeroupper)
elseif(target STREQUAL "GNU-aarch64" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 14)
  set(implied -mearly-ra=all)
endif()
set(PARLEY_WARM_OPTIONS -O1 ${implied})
set(PARLEY_COLD_OPTIONS -Og ${implied})
set(PARLEY_CONTROL_OPTIONS "")
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # These passes take much of the compiler's time, and gain little in code that is mostly calls.
  set(PARLEY_CONTROL_OPTIONS code-hoisting devirtualize-speculatively dse expensive-optimizations
    forward-propagate gcse inline-functions ipa-cp ipa-icf ipa-modref ipa-sra partial-inlining
    rerun-cse-after-loop schedule-insns2 thread-jumps tree-dominator-opts tree-pre tree-pta
    tree-slp-vectorize tree-vrp)
  list(TRANSFORM PARLEY_CONTROL_OPTIONS PREPEND -fno-)
  list(APPEND PARLEY_CONTROL_OPTIONS --param=max-inline-insns-single=20 ${implied})
  # Without those passes, GCC warns of paths that cannot be taken.
  list(APPEND PARLEY_CONTROL_OPTIONS -Wno-maybe-uninitialized -Wno-array-bounds)
  # The linker may keep these libraries' std::vector<float>::resize, which must still use memset.
  list(APPEND PARLEY_WARM_OPTIONS -ftree-loop-distribute-patterns)
  # With -Og, GCC 15 warns of correct protobuf code.
  list(APPEND PARLEY_COLD_OPTIONS -Wno-maybe-uninitialized)
endif()
foreach(options PARLEY_CONTROL_OPTIONS PARLEY_WARM_OPTIONS PARLEY_COLD_OPTIONS)
  list(TRANSFORM ${options} REPLACE ".+" "$<$<CONFIG:Release>:\\0>")
endforeach()

# ccache is looked for at each call, so that installing it later recompiles nothing.
if(NOT CMAKE_CXX_COMPILER_LAUNCHER)
  include(cmake/huge_pages.cmake)
  # Paths below this folder count as relative, so that another clone hits too.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env ${PARLEY_HUGE_PAGES}
      CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_PCH_EXTSUM=1
      CCACHE_SLOPPINESS=pch_defines,time_macros
      sh ${PROJECT_SOURCE_DIR}/cmake/ccache.sh)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_compile_options(-fpch-preprocess)  # or ccache cannot see what a precompiled header has
  else()
    add_compile_options("SHELL:-Xclang -fno-pch-timestamp")  # or no cached one would be valid
  endif()
endif()

# -pthread everywhere: a precompiled header serves only sources with its flags.
add_compile_options(-Wall -Wextra -Werror=return-type -Werror=switch -pthread)
add_compile_options(-fno-exceptions)  # cmake/compile_time.cmake lists the libraries that have them.
# Designated initializers omit members on purpose, which get their defaults.
add_compile_options(-Wno-missing-field-initializers)
# No fused multiply-adds but those that a kernel asks for: the same numbers
# whatever the compiler finds.
add_compile_options(-ffp-contract=off)
# Sources are named as in the repository, whatever folder it lies in: messages
# tell no paths of the build machine, and ccache serves other clones.
add_compile_options(-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options(-Wthread-safety -Werror=thread-safety)
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC is a tenth faster if it collects no garbage until it has allocated 1 GB.
  add_compile_options(--param=ggc-min-heapsize=1048576)
endif()
if(PARLEY_SANITIZE)
  # Undefined behaviour would be printed and passed over without -fno-...-recover.
  add_compile_options(-fsanitize=${PARLEY_SANITIZE} -fno-sanitize-recover=all
    -fno-omit-frame-pointer -g1)
  add_link_options(-fsanitize=${PARLEY_SANITIZE})
  if(PARLEY_SANITIZE MATCHES thread)
    # Messages have other members with this macro than in Debian's libprotobuf.
    add_compile_options(-U__SANITIZE_THREAD__ -DPARLEY_TSAN)
  endif()
endif()

find_package(Threads REQUIRED)
find_package(absl REQUIRED)
if(absl_VERSION VERSION_GREATER 20220623)  # has the long name alone
  add_compile_options("-DGUARDED_BY(x)=ABSL_GUARDED_BY(x)")
endif()
find_package(gRPC REQUIRED)  # first: newer ones bring Protobuf's targets along
if(NOT TARGET protobuf::libprotobuf)
  find_package(Protobuf REQUIRED)
endif()
if(TARGET absl::log)  # The older libraries, which we also support, lack the replacements.
  add_compile_options(-Wno-deprecated-declarations)
endif()
find_package(Eigen3 REQUIRED NO_MODULE)
find_path(NLOHMANN_JSON_FOLDER nlohmann/json.hpp REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(ZLIB REQUIRED)
find_package(JPEG REQUIRED)
find_package(PNG REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(UTF8PROC REQUIRED IMPORTED_TARGET libutf8proc)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
include(cmake/httplib.cmake)
pkg_check_modules(PROMETHEUS REQUIRED IMPORTED_TARGET prometheus-cpp-core)

include_directories(${PROJECT_SOURCE_DIR})

set(PARLEY_MODULES)
if(NOT PARLEY_CORE)
  pkg_check_modules(SQLITE REQUIRED IMPORTED_TARGET sqlite3)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS tools/modules/table.h)
  file(READ tools/modules/table.h table)
  string(REGEX MATCHALL "kName.. = \"[a-z_]+" PARLEY_MODULES "${table}")
  list(TRANSFORM PARLEY_MODULES REPLACE ".*\"" "")
endif()

add_subdirectory(proto)
add_subdirectory(common)
add_subdirectory(server)
add_subdirectory(client)
add_subdirectory(tools)
if(NOT PARLEY_CORE)
  add_subdirectory(modules)
  include(cmake/package.cmake)
  include(cmake/debian.cmake)
  if(NOT PARLEY_SANITIZE)
    add_subdirectory(packaging)
  endif()
endif()
include(cmake/compile_time.cmake)
if(PARLEY_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
