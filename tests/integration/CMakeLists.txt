# The programs as a user runs them.
parley_process_tests(run recovery queue cohort remote released conversation study usage folder vanished gossip gossip_end gossip_outage
  pairwise data certs access site)
parley_process_tests(faulty released_03)
parley_process_tests(newton)
parley_process_tests(divergence expected_clients data_doubts)
# Random combinations of features: a few seeds always, and many among the slow tests.
set(combinations ${CMAKE_CURRENT_SOURCE_DIR}/combinations_test.py ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME combinations_test COMMAND /usr/bin/python3 ${combinations} 0 3)
set_tests_properties(combinations_test PROPERTIES TIMEOUT 900)
add_test(NAME many_combinations_test COMMAND /usr/bin/python3 ${combinations} 4 299)
set_tests_properties(many_combinations_test PROPERTIES TIMEOUT 7200 LABELS slow)
parley_process_tests(slow_links)
parley_process_tests(strategies)
parley_process_tests(personal ONNXRUNTIME)
parley_process_tests(prepare)
parley_process_tests(proxy slurm SERVERS)
parley_process_tests(check ONNXRUNTIME)
parley_process_tests(sites)
set_property(TEST
  integration.check.test_http_proxy
  integration.check.test_reverse_proxies
  integration.check.test_an_older_coordinator
  integration.sites.test_notices_reach_the_table_the_log_and_the_metrics
  integration.sites.test_alert_rules_use_real_metrics_and_fire
  APPEND PROPERTY LABELS servers)
parley_process_tests(approval roles)
parley_process_tests(upkeep run_resume status)
parley_process_tests(gossip_diagnostics gossip_nat direct)
parley_process_tests(study_paper compare)
parley_process_tests(renewal BUT test_a_year_that_takes_two_minutes)
parley_process_tests(security_page chain audit remembered_guards programs)
parley_process_tests(released_02 settings ONNXRUNTIME)
parley_process_tests(exported exported_data exported_peers outbound ONNXRUNTIME)
set(outbound integration.outbound.test_no_telemetry_and_no_other_address)
set_property(TEST ${outbound} APPEND PROPERTY FIXTURES_REQUIRED python_package)
set_property(TEST ${outbound} APPEND PROPERTY
  ENVIRONMENT PYTHONPATH=${PROJECT_BINARY_DIR}/tests/python/site)
parley_process_tests(tables private_survey)
parley_process_tests(table_checks)
parley_process_tests(epsilon)
parley_process_tests(pictures ONNXRUNTIME)
parley_process_tests(memory_limit)
# As one test: importing pandas takes longer than any of its cases.
add_test(NAME describe_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/describe_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(describe_test PROPERTIES TIMEOUT 600)
add_test(NAME site_results_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/site_results_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(site_results_test PROPERTIES TIMEOUT 600)
parley_process_tests(secure_sum ONNXRUNTIME)
parley_process_tests(gossip_run BUT test_64_peers_on_an_exponential_graph)
parley_process_tests(direction WITH ${PROJECT_SOURCE_DIR}/examples)
parley_process_tests(service decentralization peer_starts)
parley_process_tests(decentralization_exported ONNXRUNTIME)
# The manual's commands on five machines. A link that is cut for a minute takes longer.
set(minutes test_training_goes_on_after_a_minute test_gossip_goes_on_after_a_minute)
parley_process_tests(machines BUT ${minutes})
foreach(test IN LISTS minutes)
  add_test(NAME integration.machines.${test}
    COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/machines_test.py
            ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} -k *.${test})
  set_tests_properties(integration.machines.${test} PROPERTIES
    TIMEOUT 600 LABELS slow SKIP_REGULAR_EXPRESSION "OK \\(skipped=")
endforeach()
# These speak the protocols by stubs made from the .proto files.
parley_process_tests(compression WITH ${PROJECT_SOURCE_DIR}/proto)
parley_process_tests(rogue_peer WITH ${PROJECT_SOURCE_DIR}/proto)
add_test(NAME rogue_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/rogue_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${PROJECT_SOURCE_DIR}/proto)
set_tests_properties(rogue_test PROPERTIES TIMEOUT 600)

# 64 processes.
add_test(NAME gossip_many_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/gossip_run_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ManyPeersTest)
set_tests_properties(gossip_many_test PROPERTIES
  TIMEOUT 600 LABELS slow RUN_SERIAL TRUE)

add_test(NAME integration.renewal.test_a_year_that_takes_two_minutes
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/renewal_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} -k *.test_a_year_that_takes_two_minutes)
set_tests_properties(integration.renewal.test_a_year_that_takes_two_minutes PROPERTIES
  TIMEOUT 1200 LABELS slow)

# Two minutes of it; by hand for as long as you like.
add_test(NAME soak_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/soak_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(soak_test PROPERTIES TIMEOUT 1800 LABELS slow)

# 12 GiB.
add_test(NAME gossip_large_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/gossip_large_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(gossip_large_test PROPERTIES
  TIMEOUT 600 LABELS slow SKIP_RETURN_CODE 77 RUN_SERIAL TRUE)

# A sanitizer's own memory would count.
foreach(name memory connection_memory gossip_memory)
  add_test(NAME ${name}_test
    COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py
            ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  set_tests_properties(${name}_test PROPERTIES TIMEOUT 900 COST 60 LABELS memory)
endforeach()
add_test(NAME secure_memory_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/memory_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} secure)
set_tests_properties(secure_memory_test PROPERTIES TIMEOUT 900 COST 60 LABELS memory)

add_test(NAME docker_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/docker_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(docker_test PROPERTIES
  TIMEOUT 1200 LABELS slow SKIP_RETURN_CODE 77)
# The same images as users make them, from source: as long as a build takes.
add_test(NAME docker_build_test
  COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/docker_build_test.sh)
set_tests_properties(docker_build_test PROPERTIES
  TIMEOUT 3000 LABELS slow SKIP_RETURN_CODE 77)

# What TensorBoard gets: read by us, and by it.
set(event_file_test ${CMAKE_CURRENT_SOURCE_DIR}/event_file_test.py ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME event_file_test COMMAND /usr/bin/python3 ${event_file_test})
add_test(NAME event_file_tensorboard_test
  COMMAND ${PARLEY_TEST_VENV}/bin/python ${event_file_test} tensorboard)
set_tests_properties(event_file_test event_file_tensorboard_test PROPERTIES TIMEOUT 600)
parley_needs_pypi(event_file_tensorboard_test)

# Needs root, for network namespaces. It measures times, so it runs alone.
add_test(NAME relay_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/relay_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(relay_test PROPERTIES
  TIMEOUT 120 SKIP_RETURN_CODE 77 RUN_SERIAL TRUE)

# As one test: importing scikit-learn takes longer than any of its cases.
add_test(NAME uncertainty_test
  COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/uncertainty_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
