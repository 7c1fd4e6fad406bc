# The pure round machine: no I/O, no threads, no clock.
add_library(parley_server_round_machine STATIC
  buffered_phase.cc
  catch_up_phase.cc
  cohort_phase.cc
  fleet/check_in_desk.cc
  fleet/device_table.cc
  fleet/return_schedule.cc
  fleet/waiting_room.cc
  message_phase.cc
  model_history.cc
  phase.cc
  round_context.cc
  round_flow.cc
  round_machine.cc
  round_summary.cc
  stall_watch.cc
  status_reporter.cc
  survey_machine.cc
  task_table.cc
  totals.cc
  update_check.cc
)
target_link_libraries(parley_server_round_machine PUBLIC
  parley_privacy parley_report parley_server_selection parley_server_transfer)

# As which 0.1 exported it.
set_target_properties(parley_server_round_machine PROPERTIES EXPORT_NAME parley_server_machine)

# What performs the machine's effects.
add_library(parley_server_round STATIC
  message_relay.cc
  model_store.cc
  personal_start.cc
  round_driver.cc
  run_model.cc
  start_privacy.cc
  survey_driver.cc
)
target_link_libraries(parley_server_round PUBLIC
  parley_bridge parley_server_round_machine parley_server_strategies)
target_precompile_headers(parley_server_round_machine REUSE_FROM parley_precompiled_messages)
target_precompile_headers(parley_server_round REUSE_FROM parley_precompiled_messages)
