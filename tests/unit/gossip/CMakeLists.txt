add_library(parley_test_gossip STATIC fault_bench.cc gossip_bench.cc)
target_link_libraries(parley_test_gossip
  PUBLIC parley_sim_gossip parley_test_support)
parley_compile_as_test(parley_test_gossip OPTIMIZED)

# The two state machines by themselves. Whole networks of them take much longer.
parley_test(gossip_machines_test MACHINES
  SOURCES ensemble_test.cc gossip_machine_average_test.cc gossip_machine_membership_test.cc
          gossip_machine_test.cc meeting_machine_test.cc pairwise_machine_end_test.cc
          pairwise_machine_links_test.cc pairwise_machine_test.cc
  LIBS parley_test_gossip)

parley_test(gossip_test OPTIMIZED
  SOURCES algorithms_test.cc all_to_all_test.cc checkpoint_store_test.cc choco_test.cc churn_test.cc conservation_test.cc contraction_test.cc d2_test.cc
          death_test.cc epoch_time_test.cc epochs_test.cc exact_average_test.cc fault_modes.cc faults_test.cc finite_time_test.cc
          gossip_run_test.cc
          last_average_test.cc leave_test.cc loss_test.cc matrix_bench.cc mean_test.cc nat_test.cc
          outer_step_test.cc pairwise_run_test.cc peer_dialer_test.cc
          peer_state_test.cc resume_point_test.cc round_sums.cc row_weights_test.cc
          sinks_test.cc start_test.cc timing_test.cc two_deaths_test.cc
          untrusted_test.cc
  LIBS parley_test_gossip parley_test_matrix
  MORE */TwoDeathsTest.AllThatLive* */FaultsTest.APeerMayDieAtAnyStep/*
       */DeathTest.*/six */DeathTest.*/averages_* */DeathTest.*/push_sum_* */DeathTest.*/ring_*
  TIMEOUT 1800)
if(NOT PARLEY_CORE)
  set_tests_properties(gossip_test gossip_test.more PROPERTIES COST 100)
endif()
if(PARLEY_SANITIZE MATCHES thread)  # The other suites use no threads.
  string(JOIN ".*:*" threaded EpochsTest LeaveExchangeTest LeaveFlowTest LossTest RestartTest
    StartTest UntrustedTest ChocoFaultsTest DrawnFaultsTest)
  add_test(NAME gossip_test.threads COMMAND gossip_test --gtest_filter=*${threaded}.*)
  set_tests_properties(gossip_test.threads PROPERTIES COST 100 LABELS tsan TIMEOUT 3000
    ENVIRONMENT_MODIFICATION ${PARLEY_TSAN_OPTIONS})
  add_dependencies(tsan_tests gossip_test)
endif()
