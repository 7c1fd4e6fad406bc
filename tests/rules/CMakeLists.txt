# Every workload against every shared rule, in virtual time.
parley_test(rules_test
  SOURCES federation.cc gossip_faults_test.cc loop_test.cc rules.cc rules_test.cc table.cc
          virtual_app.cc virtual_peer.cc
  LIBS parley_virtual_time parley_server_host parley_bridge parley_client_program
  MORE *.secure_*_site *.secure_changed_file *.secure_resume *.secure_takeover
       *.ResumesAtEveryStep/* *.LaterCheckpoints GossipCheckpoint.Kill
  TIMEOUT 1500)
target_compile_definitions(rules_test PRIVATE RELEASED="${PROJECT_SOURCE_DIR}/tests/released")
# rules_test disturbs each run at a few of its questions or checkpoints, and this at all of them.
add_test(NAME rules_test.every_question COMMAND rules_test)
set_tests_properties(rules_test.every_question PROPERTIES
  LABELS slow TIMEOUT 3600 ENVIRONMENT PARLEY_EVERY_QUESTION=1)
