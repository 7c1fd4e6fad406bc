parley_test(http_test PARSERS
  SOURCES http_server_test.cc https_test.cc live_runs.cc login_test.cc prometheus_text_test.cc
          ../rpc/test_certificates.cc
  LIBS parley_server_http parley_report parley_rpc parley_test_support PkgConfig::HTTPLIB)
