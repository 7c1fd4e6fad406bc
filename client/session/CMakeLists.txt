add_library(parley_client_session STATIC
  abandoned_ledgers.cc
  client_runs.cc
  config_trainer.cc
  discretion.cc
  load_site.cc
  message_check.cc
  model_file.cc
  notice_outbox.cc
  offer_review.cc
  overlap.cc
  personal_setup.cc
  session_driver.cc
  peer_outbox.cc
  requested_files.cc
  same_work.cc
  session_machine.cc
  session_machine_job.cc
  session_machine_link.cc
  session_machine_offer.cc
  session_machine_peer.cc
  session_machine_survey.cc
  session_setup.cc
  site.cc
  site_hours.cc
  survey_job.cc
  task_job.cc
)
target_link_libraries(parley_client_session PUBLIC
  parley_client_sdk parley_client_privacy parley_costs parley_wire parley_model parley_base parley_proto)
target_precompile_headers(parley_client_session REUSE_FROM parley_precompiled_messages)
