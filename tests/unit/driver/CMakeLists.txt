parley_test(driver_test TSAN MACHINES OPTIMIZED
  SOURCES aggregator_contract_test.cc best_model_test.cc fake_client.cc metric_watch_test.cc
          model_store_test.cc round_driver_files_test.cc round_driver_test.cc round_summary_test.cc run_log_test.cc
          same_sites_test.cc status_board_test.cc work_lane_test.cc
  LIBS parley_server_assembly parley_costs parley_test_support)
