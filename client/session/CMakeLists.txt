add_library(parley_client_session STATIC
  abandoned_ledgers.cc
  client_runs.cc
  config_trainer.cc
  disclosure_rules.cc
  discretion.cc
  final_model.cc
  load_site.cc
  pins.cc
  machine/check_in.cc
  machine/coordinator_link.cc
  machine/join_request.cc
  machine/joined_run.cc
  machine/message_check.cc
  machine/notice_outbox.cc
  machine/peer_outbox.cc
  machine/peer_relay.cc
  machine/run_offer.cc
  machine/same_work.cc
  machine/session_machine.cc
  machine/survey_responder.cc
  machine/task_runner.cc
  machine/task_transfers.cc
  machine/wait_reporter.cc
  model_file.cc
  owed_results.cc
  personal_model_file.cc
  personal_setup.cc
  private_peer.cc
  run_data.cc
  session_driver.cc
  session_setup.cc
  site.cc
  site_apps.cc
  site_hours.cc
  site_results.cc
  site_workload.cc
  task_job.cc
)
target_link_libraries(parley_client_session PUBLIC
  absl::cleanup parley_client_sdk parley_client_stages parley_costs parley_report parley_wire parley_model parley_base parley_proto)
target_precompile_headers(parley_client_session REUSE_FROM parley_precompiled_messages)
