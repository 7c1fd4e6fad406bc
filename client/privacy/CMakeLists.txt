# A client's side of differential privacy and of secure sums.
add_library(parley_client_privacy STATIC
  dp_client.cc
  dp_request.cc
  dp_update.cc
  key_check.cc
  opened_sums.cc
  run_privacy.cc
  secure_client.cc
)
target_link_libraries(parley_client_privacy PUBLIC parley_client_tasks parley_features parley_privacy)
target_precompile_headers(parley_client_privacy REUSE_FROM parley_precompiled_messages)
