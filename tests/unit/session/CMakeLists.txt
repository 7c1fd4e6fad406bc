parley_test(session_test TSAN MACHINES
  SOURCES client_runs_test.cc discretion_test.cc identity_test.cc local_tensors_test.cc
          message_check_test.cc model_file_test.cc peer_outbox_test.cc session_driver_end_test.cc
          session_driver_fixture.cc session_driver_peer_test.cc session_driver_test.cc
          session_faults_test.cc session_machine_device_test.cc session_machine_fixture.cc
          session_machine_link_test.cc session_machine_peer_test.cc session_machine_refusal_test.cc
          session_machine_test.cc site_apps_test.cc site_test.cc spare_vectors_test.cc task_download_test.cc
          drift_correction_test.cc owed_results_test.cc session_machine_offer_test.cc site_privacy_test.cc threaded_session_test.cc
  LIBS parley_files parley_model parley_client_session parley_client_state parley_test_support)
