parley_test(round_machine_test MACHINES
  SOURCES attendance_test.cc direction_test.cc discretion_test.cc end_test.cc faults_test.cc
          fleet_test.cc happy_path_test.cc inline_test.cc join_test.cc lost_test.cc messages_test.cc
          min_updates_test.cc next_values_test.cc permits_test.cc policies_test.cc
          privacy_budget_test.cc programs_test.cc random_test.cc reception_test.cc round_world.cc
          stall_test.cc sum_series_test.cc update_check_test.cc
  MORE Random.ManyRunsReachEveryOutcome HappyPath.ManyClientsAreNoMatter
  LIBS parley_server_algorithms parley_test_support)
