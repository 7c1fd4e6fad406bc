add_library(parley_server_rpc STATIC
  admin_service.cc
  admin_socket.cc
  bulk_reactors.cc
  caller.cc
  direct_service.cc
  enrolment_service.cc
  file_reactor.cc
  probe_reactors.cc
  relay_admission.cc
  server.cc
  session_reactor.cc
)
target_link_libraries(parley_server_rpc PUBLIC
  parley_rpc parley_server_access parley_server_host parley_wire parley_proto_grpc parley_proto parley_base
  absl::any_invocable absl::status absl::statusor absl::strings absl::time
  gRPC::grpc++)
target_link_libraries(parley_server_rpc PRIVATE parley_certs parley_http parley_server_rendezvous)
target_precompile_headers(parley_server_rpc REUSE_FROM parley_precompiled_rpc)
