add_library(parley_kernels STATIC average_kernels.cc kernels.cc kernels_baseline.cc portable_kernels.cc)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  target_sources(parley_kernels PRIVATE kernels_avx2.cc kernels_avx512.cc)
endif()
target_link_libraries(parley_kernels PRIVATE $<BUILD_INTERFACE:Eigen3::Eigen>)

# The same loops three times. Always optimised, and without exceptions, so that
# no function shared with the rest of the program is compiled for more than it
# may use: tests/unit/kernels checks the symbols.
set(kernel_options -O3 -fno-math-errno -fno-trapping-math
  -Wno-uninitialized)  # in the compiler's own AVX-512 header
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  list(APPEND kernel_options -Wno-maybe-uninitialized)
endif()
if(PARLEY_SANITIZE)  # Eigen, fully instrumented at -O3, takes many minutes
  list(APPEND kernel_options -O2 -fno-sanitize=undefined)
endif()
set_source_files_properties(average_kernels.cc kernels_baseline.cc portable_kernels.cc PROPERTIES
  COMPILE_OPTIONS "${kernel_options}")
set_source_files_properties(kernels_avx2.cc PROPERTIES
  COMPILE_OPTIONS "${kernel_options};-mavx2;-mfma")
set_source_files_properties(kernels_avx512.cc PROPERTIES
  COMPILE_OPTIONS "${kernel_options};-mavx2;-mfma;-mavx512f;-mavx512dq;-mavx512bw;-mavx512vl;-mprefer-vector-width=512")
