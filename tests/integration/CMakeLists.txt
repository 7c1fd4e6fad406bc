# The programs as a user runs them. tests/suites/table.py puts these tests into suites.

# Federated runs and queues.
parley_process_tests(cohort short_runs divergence expected_clients faulty fleet folder memory_limit own_data programs queue
  recovery remote run run_resume service slow_links standby status strategies upkeep usage vanished)
parley_process_tests(advice cores reconnect shared_model signals)

# Gossip.
parley_process_tests(direct gossip gossip_end gossip_stop gossip_failures gossip_nat gossip_outage
  gossip_private gossip_relay gossip_resume gossip_uplink pairwise peer_starts)
parley_process_tests(gossip_run BUT test_64_peers_on_an_exponential_graph)

# Security, privacy and the operation of sites.
parley_process_tests(access audit certs chain epsilon machines
  remembered_guards renewal roles security_page site sites)

parley_process_tests(consortium consortium_upkeep versions)
# What earlier releases have stored.
parley_process_tests(released released_03 released_04 released_05 released_06)
parley_starts_pypi_python(
  integration.consortium_upkeep.test_a_study_keeps_its_approval_and_its_queried_rows_through_a_takeover
  integration.released_06.test_installed_app_runs_again)
# These have cases with exported models.
parley_process_tests(final_model ONNXRUNTIME)
parley_process_tests(check outbound personal pictures released_02 secure_sum settings ONNXRUNTIME)
set(with_package
  integration.outbound.test_no_telemetry_and_no_other_address
  integration.released_05.test_python_loop_continues_from_its_task_state
  integration.released_06.test_installed_app_runs_again
  integration.versions.test_the_python_package_refuses_other_programs_and_coordinators)
set_property(TEST ${with_package} APPEND PROPERTY FIXTURES_REQUIRED python_package)
set_property(TEST ${with_package} APPEND PROPERTY
  ENVIRONMENT PYTHONPATH=${PROJECT_BINARY_DIR}/tests/python/site)

# These speak the protocols through stubs that are made from the .proto files.
parley_process_tests(compression rogue_peer WITH ${PROJECT_SOURCE_DIR}/proto)
parley_script_test(rogue_test WITH ${PROJECT_SOURCE_DIR}/proto PROPERTIES COST 50)

# It is one test, because its imports take longer than any of its cases.
parley_script_test(uncertainty_test)

parley_script_test(r_package_test PROPERTIES LABELS servers TIMEOUT 1200)  # It needs broom.

# Random combinations of features: these seeds include gossip, trees, a formula and a fleet.
parley_script_test(combinations_test WITH 10 14 PROPERTIES TIMEOUT 900)

# What TensorBoard gets, as read by the test and by TensorBoard itself.
parley_script_test(event_file_test)
add_test(NAME event_file_tensorboard_test
  COMMAND ${PARLEY_TEST_VENV}/bin/python ${CMAKE_CURRENT_SOURCE_DIR}/event_file_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} tensorboard)
set_tests_properties(event_file_tensorboard_test PROPERTIES TIMEOUT 600)
parley_needs_pypi(event_file_tensorboard_test)

# It needs root, for network namespaces. It measures times, so it runs alone.
parley_script_test(relay_test PROPERTIES TIMEOUT 120 RUN_SERIAL TRUE)

# Sanitizer builds leave these out, because a sanitizer's own memory would count.
set(memory PROPERTIES TIMEOUT 900 COST 60 LABELS memory)
parley_script_test(memory_test ${memory})
parley_script_test(secure_memory_test FILE memory_test.py WITH secure ${memory})
parley_script_test(connection_memory_test ${memory})
parley_script_test(gossip_memory_test ${memory})

# These need nginx, HAProxy or Prometheus.
parley_process_tests(proxy SERVERS)
set_property(TEST
  integration.check.test_http_proxy
  integration.check.test_reverse_proxies
  integration.sites.test_notices_reach_the_table_the_log_and_the_metrics
  integration.sites.test_alert_rules_use_real_metrics_and_fire
  APPEND PROPERTY LABELS servers)

# The longest cases start first.
set_tests_properties(
  integration.gossip.test_the_others_finish_when_one_is_killed
  integration.gossip_end.test_without_it_each_keeps_its_model_and_does_not_end_well
  integration.gossip_outage.test_the_peers_finish_whenever_the_rendezvous_dies
  integration.gossip_run.test_a_peer_that_was_killed_may_be_started_anew_elsewhere
  integration.gossip_run.test_the_others_go_on_without_a_peer_that_was_killed
  integration.gossip_run.test_without_a_rendezvous_a_dead_peer_costs_its_edges_until_it_is_back
  integration.pairwise.test_a_stopped_reader_costs_its_edges_alone
  PROPERTIES COST 60)

set_tests_properties(integration.renewal.test_a_year_that_takes_two_minutes
  PROPERTIES COST 120 TIMEOUT 1200)
parley_script_test(soak_test PROPERTIES COST 120 TIMEOUT 1800)
# These run alone: one starts 64 processes, and the other takes 12 GiB.
parley_script_test(gossip_many_test FILE gossip_run_test.py WITH ManyPeersTest
  PROPERTIES RUN_SERIAL TRUE)
parley_script_test(gossip_large_test PROPERTIES RUN_SERIAL TRUE)
parley_script_test(docker_test PROPERTIES TIMEOUT 2400)
# The packages of a release. This takes as long as two builds.
add_test(NAME docker_build_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/docker_build_test.sh)
set_tests_properties(docker_build_test PROPERTIES TIMEOUT 10800 RUN_SERIAL ON SKIP_RETURN_CODE 77)
