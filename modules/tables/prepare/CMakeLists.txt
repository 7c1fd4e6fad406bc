add_library(parley_prepare STATIC
  categories.cc
  column_origin.cc
  column_summarizer.cc
  declared.cc
  declared_order.cc
  fit.cc
  foreign_values.cc
  formula_columns.cc
  formula_design.cc
  level_order.cc
  noisy_scale.cc
  preparer.cc
  quantiles.cc
  reference.cc
  mixed_column.cc
  site_checks.cc
  site_numbers.cc
  spline.cc
)
target_link_libraries(parley_prepare
  PUBLIC parley_base parley_data parley_measures parley_proto
         absl::flat_hash_map absl::status absl::statusor absl::strings
  PRIVATE PkgConfig::UTF8PROC)
target_precompile_headers(parley_prepare REUSE_FROM parley_precompiled_messages)
