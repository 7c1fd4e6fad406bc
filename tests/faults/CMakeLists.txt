# Whole federations in virtual time, with everything that can go wrong on a
# link going wrong.
parley_test(federation_test TSAN MACHINES
  SOURCES federation_test.cc
  LIBS parley_sim parley_test_support
  TIMEOUT 300)

if(PARLEY_CORE)  # The schedules below include surveys and trees.
  return()
endif()

# Processes and their network in virtual time, which tests/rules uses too.
add_library(parley_virtual_time STATIC eavesdropper.cc virtual_network.cc virtual_process.cc)
target_link_libraries(parley_virtual_time PUBLIC GTest::gmock parley_sim)

add_executable(play-schedules
  play_schedules.cc charges.cc farm.cc farm_runs.cc farm_trainer.cc plain_rounds.cc schedule.cc)
if(NOT PARLEY_SANITIZE)  # It computes for minutes, so sanitizer builds optimize it too.
  parley_compile_as_test(parley_virtual_time OPTIMIZED)
  parley_compile_as_test(play-schedules OPTIMIZED)
endif()
target_link_libraries(play-schedules PRIVATE parley_virtual_time parley_server_host)
set(plain 200)
set(private 150)
set(fleet 72)
if(PARLEY_SANITIZE_OPTIMIZATION STREQUAL -O0)  # There, a schedule takes about a second.
  set(plain 60)
  set(private 30)
  set(fleet 12)
endif()
add_test(NAME faults.schedules COMMAND play-schedules --schedules ${plain})
add_test(NAME faults.private_schedules COMMAND play-schedules --private --schedules ${private})
add_test(NAME faults.fleet_schedules COMMAND play-schedules --fleet --schedules ${fleet})
add_test(NAME faults.private_fleet_schedules
  COMMAND play-schedules --fleet --private --schedules ${fleet})
set_tests_properties(faults.schedules faults.private_schedules
  faults.fleet_schedules faults.private_fleet_schedules
  PROPERTIES TIMEOUT 1200 PROCESSORS 2 LABELS "machines;quick")
# It checks that faults have struck every step of a secure sum only if it plays 1,000 schedules.
add_test(NAME faults.every_secure_step COMMAND play-schedules --private --seed 151)
set_tests_properties(faults.every_secure_step PROPERTIES TIMEOUT 1200 PROCESSORS 2)
add_dependencies(machine_tests play-schedules)
