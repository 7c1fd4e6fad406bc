add_library(parley_sim_world STATIC world.cc)
target_link_libraries(parley_sim_world PUBLIC parley_base)

add_library(parley_sim_names STATIC client_name.cc)
target_link_libraries(parley_sim_names PUBLIC parley_features)

add_library(parley_sim_gossip STATIC
  gossip_world.cc
  in_process_peers.cc
)
target_link_libraries(parley_sim_gossip PUBLIC
  parley_sim_world parley_client_gossip parley_topology parley_proto)

add_library(parley_sim STATIC
  availability.cc
  consensus_meter.cc
  failure_tally.cc
  faulty_trainer.cc
  gossip_simulator.cc
  in_process_transport.cc
  link_failures.cc
  part_trainers.cc
  peer_churn.cc
  simulated_fleet.cc
  simulator.cc
)
target_link_libraries(parley_sim PUBLIC
  parley_sim_names parley_sim_world parley_sim_gossip parley_server_rendezvous parley_server_assembly parley_server_store parley_report parley_client_session parley_setup
  parley_proto)
target_precompile_headers(parley_sim_world REUSE_FROM parley_precompiled_common)
target_precompile_headers(parley_sim_gossip REUSE_FROM parley_precompiled_messages)
target_precompile_headers(parley_sim REUSE_FROM parley_precompiled_messages)
target_precompile_headers(parley_sim_names REUSE_FROM parley_precompiled_messages)
