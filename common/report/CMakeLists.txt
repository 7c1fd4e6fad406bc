# The pages' texts, and Chart.js.
find_file(CHART_JS chart.min.js PATHS ${PARLEY_DEBIAN_FILES}/usr/share/javascript/chart.js
          NO_DEFAULT_PATH REQUIRED)
find_file(CHART_JS_LICENCE copyright PATHS ${PARLEY_DEBIAN_FILES}/usr/share/doc/libjs-chart.js
          NO_DEFAULT_PATH REQUIRED)
set(page ${CMAKE_CURRENT_SOURCE_DIR}/page)
set(page_source ${CMAKE_CURRENT_BINARY_DIR}/report_page.cc)
file(GLOB_RECURSE page_files CONFIGURE_DEPENDS ${page}/*)
set(scripts)
if(NOT PARLEY_CORE)
  file(GLOB scripts CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/modules/*/report/*.js)
endif()
add_custom_command(
  OUTPUT ${page_source}
  COMMAND ${CMAKE_COMMAND} -DPAGE=${page} "-DSCRIPTS=${scripts}" -DCHART_JS=${CHART_JS}
          -DCHART_JS_LICENCE=${CHART_JS_LICENCE} -DOUT=${page_source}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS embed.cmake ${CHART_JS} ${CHART_JS_LICENCE} ${page_files} ${scripts}
  VERBATIM)

# metrics.jsonl: all that writes and reads it; the audit, and what is made of
# evaluations, which peers do, too.
add_library(parley_metrics STATIC conservation.cc evaluations.cc metrics_log.cc)
target_link_libraries(parley_metrics PUBLIC parley_base parley_files)
target_precompile_headers(parley_metrics REUSE_FROM parley_precompiled_common)

add_library(parley_report STATIC
  average_direction_words.cc
  chosen_round.cc
  csv_writer.cc
  description_file.cc
  direction_facts.cc
  disagreement_view.cc
  divergence_watch.cc
  gossip_watch.cc
  event_file.cc
  gossip_facts.cc
  gossip_privacy.cc
  html_report.cc
  latest_evaluation.cc
  loop_figures.cc
  measured_peers.cc
  noised_scores.cc
  report_run.cc
  round_ranking.cc
  run_history.cc
  run_status.cc
  run_warnings.cc
  same_sites.cc
  other_sites.cc
  site_report.cc
  site_status.cc
  ${page_source}
)
target_link_libraries(parley_report PUBLIC
  absl::flat_hash_map absl::str_format parley_metrics parley_setup parley_data parley_measures
  parley_files parley_topology parley_proto parley_base)
set_source_files_properties(${page_source} PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
target_precompile_headers(parley_report REUSE_FROM parley_precompiled_messages)
