parley_test(rpc_test PARSERS
  SOURCES admin_test.cc bandwidth_test.cc bulk_faults_test.cc bulk_test.cc chunk_codec_test.cc
          connection_sorter_test.cc credentials_test.cc direct_messages_test.cc
          direct_payloads_test.cc io_thread_test.cc long_field_test.cc
          direct_transfers_test.cc fake_coordinator.cc file_test.cc key_material_test.cc
          peer_faults_test.cc peer_link_test.cc peer_turns_test.cc process_test.cc proxy_test.cc security_test.cc
          relay_test.cc server_test.cc session_test.cc test_certificates.cc
  LIBS parley_client_rpc parley_server_rpc parley_certs parley_rpc parley_wire parley_proto_grpc
       parley_server_rendezvous parley_server_transfer parley_test_support gRPC::grpc++_reflection)
