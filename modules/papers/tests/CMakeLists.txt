foreach(folder analysis curvature decentralization study)
  add_subdirectory(${folder})
endforeach()
parley_test(local_gd_test
  SOURCES average_direction_run_test.cc degenerate_data_test.cc local_gd_test.cc
          modified_local_gd_test.cc
  LIBS parley_sim parley_test_support
  MORE ModifiedLocalGdTest.ComesNearerToTheMaxMarginThanTheOthers  # It has 36,000 rounds.
  TIMEOUT 1200)
parley_test(direction_gap_test TSAN SOURCES client_drift_test.cc direction_gap_test.cc
  LIBS parley_sim parley_test_support)

parley_process_tests(compare decentralization gossip_diagnostics study study_paper)
parley_process_tests(direction WITH ${PROJECT_SOURCE_DIR}/examples)
parley_process_tests(decentralization_exported ONNXRUNTIME)
parley_process_tests(slurm SERVERS)
