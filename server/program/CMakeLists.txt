add_library(parley_server_program STATIC server_program.cc server_settings.cc service_status.cc
  leadership.cc watchdog.cc lease_election.cc lock_election.cc remembered_flags.cc
  authority_follower.cc)
target_link_libraries(parley_server_program
  PUBLIC parley_server_host parley_server_strategies
  PRIVATE parley_server_access parley_server_http parley_server_rpc parley_server_store
          parley_bridge parley_certs parley_setup parley_report parley_files parley_rpc parley_base
          absl::synchronization OpenSSL::SSL PkgConfig::HTTPLIB)
target_precompile_headers(parley_server_program REUSE_FROM parley_precompiled_rpc)
