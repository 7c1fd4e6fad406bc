# Whole federations in virtual time, with everything that can go wrong on a
# link going wrong.
parley_test(federation_test TSAN MACHINES
  SOURCES federation_test.cc
  LIBS parley_sim parley_test_support
  TIMEOUT 300)

add_executable(play-schedules
  play_schedules.cc charges.cc eavesdropper.cc farm.cc farm_runs.cc
  farm_trainer.cc plain_rounds.cc schedule.cc virtual_network.cc
  virtual_process.cc)
target_link_libraries(play-schedules PRIVATE parley_sim parley_server_host)
add_test(NAME faults.schedules COMMAND play-schedules)
if(PARLEY_SANITIZE)
  set(fewer --schedules 150)
endif()
add_test(NAME faults.private_schedules COMMAND play-schedules --private ${fewer})
set_tests_properties(faults.schedules faults.private_schedules
  PROPERTIES TIMEOUT 1200 PROCESSORS 2 LABELS machines)
add_dependencies(machine_tests play-schedules)
