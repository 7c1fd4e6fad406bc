parley_test(decentralization_test TSAN
  SOURCES answers_test.cc load_test.cc lockstep_test.cc
  LIBS parley_studies parley_test_support)
