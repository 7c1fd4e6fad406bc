add_library(parley_client_state STATIC
  budget_hold.cc
  identity.cc
  ledger.cc
  ledger_accounts.cc
  ledger_file.cc
  ledger_history.cc
  local_tensors.cc
  versioned_state.cc
)
target_link_libraries(parley_client_state PUBLIC
  parley_files parley_privacy parley_wire parley_model parley_base absl::status absl::statusor absl::strings)
target_precompile_headers(parley_client_state REUSE_FROM parley_precompiled_messages)
