find_package(benchmark REQUIRED)

add_executable(step_bench step_bench.cc bare_eigen.cc)
# The yardstick is compiled for this very CPU; step_bench runs where it is
# built.
set_source_files_properties(bare_eigen.cc PROPERTIES
  COMPILE_OPTIONS "-O3;-march=native;-ffp-contract=fast;-DNDEBUG;-w")
target_link_libraries(step_bench PRIVATE
  parley_client_sdk parley_model Eigen3::Eigen benchmark::benchmark)
