add_library(parley_client_gossip STATIC
  algorithms/ad_psgd.cc
  algorithms/algorithm.cc
  algorithms/choco.cc
  algorithms/clipped_gossip.cc
  algorithms/compressor.cc
  algorithms/d2.cc
  algorithms/d_sgd.cc
  algorithms/gradient_tracking.cc
  algorithms/outer_step.cc
  byte_chunks.cc
  checkpoints/checkpoint_store.cc
  checkpoints/restore_state.cc
  checkpoints/resume_point.cc
  edge_plan.cc
  ensemble.cc
  exact_average.cc
  gossip_driver.cc
  gossip_run.cc
  hello_check.cc
  machine/all_to_all.cc
  machine/attendance.cc
  machine/average_ledger.cc
  machine/average_round.cc
  machine/checkpoint_ballot.cc
  machine/edge_ledger.cc
  machine/edge_round.cc
  machine/epoch.cc
  machine/evaluation_round.cc
  machine/gossip_machine.cc
  machine/model_copier.cc
  machine/neighbour_links.cc
  machine/ring_all_reduce.cc
  machine/shutdown.cc
  machine/staging_buffer.cc
  machine/start_barrier.cc
  meeting/meeting_driver.cc
  meeting/meeting_machine.cc
  membership.cc
  mixing_sink.cc
  number_chunks.cc
  pairwise/pairwise_copier.cc
  pairwise/pairwise_end.cc
  pairwise/pairwise_exchange.cc
  pairwise/pairwise_links.cc
  pairwise/pairwise_machine.cc
  pairwise/pairwise_pace.cc
  peer_dialer.cc
  peer_report.cc
  peer_state.cc
  row_weigher.cc
  vectors.cc
)
target_link_libraries(parley_client_gossip PUBLIC
  parley_client_sdk parley_setup parley_topology parley_wire parley_model parley_metrics parley_kernels parley_base parley_proto)
target_precompile_headers(parley_client_gossip REUSE_FROM parley_precompiled_messages)
# Its loops go over whole models, and are vectorised only so.
set_source_files_properties(vectors.cc PROPERTIES COMPILE_OPTIONS -O3 SKIP_PRECOMPILE_HEADERS ON)
