parley_test(wire_test PARSERS
  SOURCES codec_test.cc encoding_test.cc failure_test.cc spec_test.cc transfer_test.cc
    valid_text_test.cc
  LIBS parley_wire parley_test_support)
