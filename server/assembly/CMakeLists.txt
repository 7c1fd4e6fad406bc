# Assembles runs from round programs, aggregators and observers.
add_library(parley_server_assembly STATIC
  federated_run.cc
  installed_app.cc
  masked_sum_store.cc
  survey_run.cc
)
target_link_libraries(parley_server_assembly PUBLIC
  parley_server_aggregators parley_server_algorithms parley_server_observers parley_server_round)
target_precompile_headers(parley_server_assembly REUSE_FROM parley_precompiled_messages)
