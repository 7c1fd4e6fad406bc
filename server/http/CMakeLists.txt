add_library(parley_server_http STATIC
  downloads.cc
  http_server.cc
  prometheus_text.cc
  run_feed.cc
  scraped_runs.cc
)
target_link_libraries(parley_server_http
  PUBLIC parley_server_host parley_http parley_proto parley_base parley_rpc absl::statusor
  PRIVATE parley_report parley_setup parley_files absl::strings OpenSSL::SSL
          PkgConfig::HTTPLIB PkgConfig::PROMETHEUS)
target_precompile_headers(parley_server_http REUSE_FROM parley_precompiled_rpc)
