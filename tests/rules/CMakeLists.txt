# Every workload against every shared rule, in virtual time.
parley_test(rules_test
  SOURCES fault_schedules_test.cc federation.cc gossip_faults_test.cc loop_test.cc rules.cc rules_test.cc table.cc
          virtual_app.cc virtual_peer.cc
  LIBS parley_virtual_time parley_server_host parley_bridge parley_client_program
  MORE *.secure_*_site *.secure_changed_file *.secure_resume *.secure_takeover
       *.ResumesAtEveryStep/* *.LaterCheckpoints GossipCheckpoint.Kill
  TIMEOUT 1500)
