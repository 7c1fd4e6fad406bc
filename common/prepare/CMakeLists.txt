add_library(parley_prepare STATIC
  categories.cc
  column_summarizer.cc
  declared.cc
  fit.cc
  foreign_values.cc
  noisy_scale.cc
  preparer.cc
  quantiles.cc
  reference.cc
  mixed_column.cc
  site_checks.cc
  site_numbers.cc
)
target_link_libraries(parley_prepare
  PUBLIC parley_base parley_data parley_measures parley_proto
         absl::flat_hash_map absl::status absl::statusor absl::strings)
target_precompile_headers(parley_prepare REUSE_FROM parley_precompiled_messages)
