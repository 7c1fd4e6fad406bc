add_library(parley_client_program STATIC
  app_trainer.cc bridge_dp_sgd.cc bridge_trainer.cc client_flags.cc client_program.cc gossip_peer.cc
  next_check_in.cc outcome.cc peer_endpoint.cc peer_evaluator.cc peer_folder.cc peer_metrics.cc peer_results.cc
  peer_watcher.cc rendezvous_peer.cc site_flags.cc
  check/check_report.cc check/checks.cc check/coordinator_checks.cc check/tcp_check.cc)
target_link_libraries(parley_client_program
  PUBLIC parley_client_session parley_client_sdk absl::statusor
  PRIVATE parley_client_gossip parley_client_rpc parley_client_state
          parley_bridge parley_report parley_setup parley_files parley_measures parley_model parley_rpc parley_base)
target_precompile_headers(parley_client_program REUSE_FROM parley_precompiled_rpc)
