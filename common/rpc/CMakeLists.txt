add_library(parley_rpc STATIC
  address.cc
  tls/certificate_name.cc
  tls/certificate_watch.cc
  channel.cc
  chunk_codec.cc
  connection_sorter.cc
  tls/credentials.cc
  direct/direct_connection.cc
  direct/direct_frames.cc
  direct/direct_messages.cc
  direct/direct_socket.cc
  direct/direct_ticket.cc
  grpc_server.cc
  io_thread.cc
  direct/issued_tickets.cc
  tls/key_material.cc
  tls/kit.cc
  library_log.cc
  listener.cc
  long_field.cc
  old_grpc.cc
  process.cc
  proxy.cc
  tls/psk_tls.cc
  tls/public_key.cc
  tls/revocation_lists.cc
  status.cc
  tls/tls_identity.cc
  tls/trust_store.cc
  tls/trust_watch.cc
  member_client.cc
  relay/relay_calls.cc
  relay/tunnel.cc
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
if(PARLEY_SANITIZE)
  set_source_files_properties(process.cc PROPERTIES COMPILE_DEFINITIONS PARLEY_SANITIZED)
endif()
