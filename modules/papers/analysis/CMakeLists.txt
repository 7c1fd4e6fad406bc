add_library(parley_analysis STATIC
  centralized_descent.cc
  direction.cc
  direction_spread.cc
  exact_prox.cc
  implicit_bias_theory.cc
  least_norm.cc
  least_squares.cc
  logistic_minimum.cc
  margin_descent.cc
  max_margin.cc
  newton_system.cc
  prox_newton.cc
  prox_primal.cc
  reference.cc
  row_products.cc
  signed_rows.cc
  span_steps.cc
)
set_source_files_properties(prox_primal.cc row_products.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(parley_analysis
  PUBLIC parley_base parley_data absl::function_ref absl::span absl::status
         absl::statusor
  PRIVATE parley_kernels absl::strings $<BUILD_INTERFACE:Eigen3::Eigen>)
target_precompile_headers(parley_analysis REUSE_FROM parley_precompiled_common)
