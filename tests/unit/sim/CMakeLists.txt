parley_test(gossip_simulator_test
  SOURCES average_direction_run_test.cc gossip_simulator_test.cc
  LIBS parley_sim parley_test_support)
parley_test(local_gd_test
  SOURCES degenerate_data_test.cc local_gd_test.cc modified_local_gd_test.cc part_trainers_test.cc
  LIBS parley_sim parley_analysis parley_test_support
  TIMEOUT 1200)
# One case is an experiment of 90,000 rounds. It runs by itself, in CI's tier.
set(experiment ModifiedLocalGdTest.ComesNearerToTheMaxMarginThanTheOthers)
set_tests_properties(local_gd_test PROPERTIES ENVIRONMENT GTEST_FILTER=-${experiment})
add_test(NAME local_gd_test.experiment COMMAND local_gd_test --gtest_filter=${experiment})
set_tests_properties(local_gd_test.experiment PROPERTIES TIMEOUT 1200 COST 100)
parley_test(sim_test TSAN
  SOURCES world_test.cc
  LIBS parley_sim_world)
parley_test(faulty_clients_test
  SOURCES faulty_clients_test.cc
  LIBS parley_sim parley_analysis parley_test_support)
parley_test(direction_gap_test
  SOURCES direction_gap_test.cc
  LIBS parley_sim parley_analysis parley_test_support)
parley_test(programs_run_test MACHINES OPTIMIZED
  SOURCES absent_sites_test.cc programs_run_test.cc secure_run_test.cc
  LIBS parley_sim parley_analysis parley_test_support Eigen3::Eigen)
parley_test(overlap_test MACHINES
  SOURCES overlap_test.cc
  LIBS parley_sim parley_analysis parley_test_support)
