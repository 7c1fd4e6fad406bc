add_library(parley_measures STATIC
  class_measures.cc
  exact_sum.cc
  model_measures.cc
  pooled_predictions.cc
  real_measures.cc
  score_bins.cc
  survival_measures.cc
  uncertainty_measures.cc
)
target_link_libraries(parley_measures PUBLIC
  parley_model parley_proto parley_base absl::flat_hash_map absl::span
  absl::status absl::statusor absl::strings)
target_precompile_headers(parley_measures REUSE_FROM parley_precompiled_messages)
