add_library(parley_rpc STATIC
  address.cc
  certificate_name.cc
  certificate_watch.cc
  channel.cc
  chunk_codec.cc
  connection_sorter.cc
  credentials.cc
  direct_connection.cc
  direct_frames.cc
  direct_socket.cc
  direct_ticket.cc
  grpc_server.cc
  io_thread.cc
  issued_tickets.cc
  key_material.cc
  kit.cc
  library_log.cc
  listener.cc
  process.cc
  proxy.cc
  psk_tls.cc
  public_key.cc
  revocation_lists.cc
  status.cc
  tls_identity.cc
  trust_store.cc
  trust_watch.cc
  member_client.cc
)
target_link_libraries(parley_rpc PUBLIC
  parley_wire parley_proto parley_base gRPC::grpc++ absl::status absl::statusor
  absl::flat_hash_map absl::strings absl::time)
target_link_libraries(parley_rpc PRIVATE
  parley_files parley_proto_grpc absl::synchronization gRPC::grpc++_reflection OpenSSL::SSL OpenSSL::Crypto)
if(TARGET absl::log_initialize)
  target_link_libraries(parley_rpc PRIVATE absl::log_globals absl::log_initialize absl::log_sink_registry)
endif()
target_precompile_headers(parley_rpc REUSE_FROM parley_precompiled_rpc)
