parley_test(limits_test OPTIMIZED
  SOURCES half_messages_test.cc limits_test.cc lying_coordinator_test.cc lying_peer_test.cc lying_rendezvous_test.cc many_tensors_test.cc nonsense.cc
          ../rpc/fake_coordinator.cc
  LIBS parley_client_program parley_client_session parley_client_rpc parley_server_host parley_server_http PkgConfig::HTTPLIB parley_server_rpc
       parley_test_gossip parley_test_support)
target_compile_definitions(limits_test PRIVATE PARLEY_LIMITS="${PROJECT_SOURCE_DIR}/docs/limits.md")
