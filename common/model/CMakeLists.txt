add_library(parley_model STATIC
  batch_ops.cc
  clipped_sum.cc
  clipping.cc
  direction.cc
  lbfgs.cc
  local_solver.cc
  model.cc
  models/cnn.cc
  models/convolution_layers.cc
  models/convolution_plan.cc
  models/cox.cc
  models/embedding_mlp.cc
  models/linear_regression.cc
  models/logistic.cc
  models/mlp.cc
  models/network.cc
  models/poisson.cc
  models/scalar_model.cc
  models/softmax.cc
  moments.cc
  parameters.cc
  risk_sets.cc
  scratch.cc
  range_norm.cc
  sketch.cc
)
# These have names of their own for the same things.
set_source_files_properties(
  models/embedding_mlp.cc models/network.cc models/scalar_model.cc parameters.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(parley_model PUBLIC
  parley_base parley_kernels absl::function_ref absl::span absl::status
  absl::statusor)
target_link_libraries(parley_model PRIVATE
  absl::flat_hash_set absl::strings PkgConfig::XXHASH)
# -O2 leaves the plain loops over rows as they are.
target_compile_options(parley_model PRIVATE $<$<CONFIG:Release>:-O3>)
if(NOT PARLEY_SANITIZE)  # There, the header may be precompiled without optimization.
  target_precompile_headers(parley_model REUSE_FROM parley_precompiled_common)
endif()
