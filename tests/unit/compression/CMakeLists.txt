parley_test(compression_test MACHINES
  SOURCES compressed_run_test.cc model_chain_test.cc
  MORE CompressedRun.ConvergesIfLocalTrainingContractsStrongly
  LIBS parley_sim parley_test_support)
