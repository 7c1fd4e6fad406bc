parley_test(rendezvous_test MACHINES
  SOURCES ledger_audit_test.cc peer_report_check_test.cc rendezvous_driver_test.cc rendezvous_epochs_test.cc
          rendezvous_machine_test.cc rendezvous_world.cc resume_planner_test.cc round_ledger_test.cc
  LIBS parley_server_host parley_server_rendezvous parley_test_gossip)
