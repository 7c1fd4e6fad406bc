# What the live page and the site's page share: a bounded HTTP server and its login.
add_library(parley_http STATIC
  bounded_server.cc
  connection.cc
  guess_limit.cc
  host_names.cc
  login.cc
  server_tls.cc
)
target_link_libraries(parley_http
  PUBLIC parley_base parley_rpc absl::statusor
  PRIVATE absl::strings OpenSSL::SSL PkgConfig::HTTPLIB)
target_precompile_headers(parley_http REUSE_FROM parley_precompiled_rpc)
