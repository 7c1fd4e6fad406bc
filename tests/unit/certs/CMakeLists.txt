parley_test(certs_test PARSERS
  SOURCES authority_folder_test.cc kit_test.cc request_test.cc subject_test.cc
          online_authority_test.cc tls_identity_test.cc
  LIBS parley_certs parley_rpc parley_test_support)
