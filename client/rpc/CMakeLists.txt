add_library(parley_client_rpc STATIC
  admin_client.cc
  bandwidth.cc
  coordinator_client.cc
  coordinator_probe.cc
  direct_payloads.cc
  direct_transfers.cc
  failed_dial.cc
  peer_router.cc
  peer_service.cc
  peer_stream.cc
  peer_stream_direct.cc
  peer_transport.cc
  peer_tunnels.cc
  peer_turns.cc
  relay_routes.cc
  session_stream.cc
  transfers.cc
  watched_call.cc
)
target_link_libraries(parley_client_rpc PUBLIC
  parley_rpc parley_wire parley_proto_grpc parley_proto parley_base
  absl::any_invocable absl::function_ref absl::status absl::statusor
  absl::strings absl::time gRPC::grpc++)
target_precompile_headers(parley_client_rpc REUSE_FROM parley_precompiled_rpc)
