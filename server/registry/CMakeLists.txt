add_library(parley_server_registry STATIC misfits.cc registry.cc welcome.cc)
target_link_libraries(parley_server_registry PUBLIC
  absl::flat_hash_map absl::statusor absl::time parley_proto parley_wire parley_features
  PRIVATE OpenSSL::Crypto)
target_precompile_headers(parley_server_registry REUSE_FROM parley_precompiled_messages)
