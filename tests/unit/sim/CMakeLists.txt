parley_test(simulator_test
  SOURCES faulty_clients_test.cc gossip_simulator_test.cc part_trainers_test.cc
  LIBS parley_sim parley_test_support)
parley_test(sim_test TSAN
  SOURCES world_test.cc
  LIBS parley_sim_world)
parley_test(programs_run_test MACHINES OPTIMIZED
  SOURCES absent_sites_test.cc fleet_run_test.cc overlap_test.cc pooled_test.cc
          programs_run_test.cc secure_run_test.cc
  # Each of these trains until it converges or its statistics are stable, or simulates long waits.
  MORE All/AbsentSite.* Scaffold.ReachesThePooledSolutionThatFedAvgMisses
       FleetRunTest.SelectionFavoursDevicesThatAreSeldomAvailable
       FleetRunTest.AFleetThatNeverGathersEndsTheSimulation
  LIBS parley_sim parley_test_support Eigen3::Eigen)
