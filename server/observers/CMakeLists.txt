# What watches a run's rounds without deciding anything.
add_library(parley_server_observers STATIC
  best_model.cc
  observers.cc
)
target_link_libraries(parley_server_observers PUBLIC
  parley_data parley_server_round_machine parley_server_strategies)
target_precompile_headers(parley_server_observers REUSE_FROM parley_precompiled_messages)
