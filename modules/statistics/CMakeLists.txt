# Likelihoods, Newton's method, intervals and descriptions of tables.
add_library(parley_statistics STATIC
  baselines.cc
  column_model.cc
  correlations.cc
  derivatives.cc
  describer.cc
  description_counts.cc
  description_result.cc
  distributions.cc
  fit_analyses.cc
  fit_design.cc
  fit_file.cc
  fit_gaps.cc
  fit_options.cc
  fit_result.cc
  fit_summary.cc
  group_tests.cc
  interval.cc
  leverage.cc
  likelihood.cc
  message_json.cc
  meta_analysis.cc
  moment_bounds.cc
  newton.cc
  pooled_cells.cc
  product_sums.cc
  provenance.cc
  quartiles.cc
  score_intervals.cc
  site_description.cc
  site_effects.cc
  site_intercept.cc
  site_rates.cc
  site_table.cc
  small_cells.cc
  survival_curves.cc
  survival_result.cc
  validation/prediction_histogram.cc
  validation/validation_result.cc
  validation/validation_site.cc
  validation/validation_sums.cc
  validation/validator.cc
  value_bins.cc
  weighted_sums.cc
  weighted_table.cc
)
target_link_libraries(parley_statistics
  PUBLIC parley_base parley_expressions parley_prepare parley_privacy parley_proto
  PRIVATE $<BUILD_INTERFACE:Eigen3::Eigen> parley_files parley_wire ZLIB::ZLIB)
target_precompile_headers(parley_statistics REUSE_FROM parley_precompiled_messages)
# -O2 leaves the plain loops over a row's terms as they are.
set_source_files_properties(likelihood.cc PROPERTIES
  COMPILE_OPTIONS $<$<CONFIG:Release>:-O3> SKIP_PRECOMPILE_HEADERS ON)
