parley_test(access_test
  SOURCES ../rpc/fake_coordinator.cc ../rpc/test_certificates.cc
          access_files_test.cc access_test.cc audit_log_test.cc calls_test.cc policy_test.cc
  LIBS parley_certs parley_client_rpc parley_server_access parley_server_rpc parley_files parley_test_support)
