add_library(parley_server_rendezvous STATIC
  epoch_keeper.cc
  gossip_end.cc
  gossip_figures.cc
  gossip_judge.cc
  gossip_progress.cc
  machine/end_watch.cc
  machine/membership_keeper.cc
  machine/membership_publisher.cc
  machine/peer_desk.cc
  machine/round_recorder.cc
  machine/run_state.cc
  machine/status_writer.cc
  peer_evaluations.cc
  peer_report_check.cc
  peer_table.cc
  rendezvous_driver.cc
  rendezvous_machine.cc
  result_collector.cc
  resume_planner.cc
  round_ledger.cc
  run_relay.cc
  start_file.cc
)
target_link_libraries(parley_server_rendezvous PUBLIC
  absl::any_invocable absl::flat_hash_map absl::statusor absl::strings
  absl::time parley_base parley_setup parley_files parley_model parley_proto
  parley_report parley_server_aggregators parley_server_registry
  parley_server_round parley_server_run parley_server_store parley_topology parley_wire)
target_precompile_headers(parley_server_rendezvous REUSE_FROM parley_precompiled_messages)
