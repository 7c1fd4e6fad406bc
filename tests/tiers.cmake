# The tiers of the tests, by label:
#
#   quick            ./check: the unit tests, some fault schedules, and the tests listed here
#   (none)           ./check --all, and CI; a new process test starts here
#   servers, pypi    CI; they need a server such as nginx, or packages from PyPI
#   extended         ./check --all, but not CI: long variants, as listed here
#   slow             ./check --long

# Each line has a capability, and a quick test that represents it.
set(PARLEY_QUICK_TESTS
  "style: includes"
  "the framework alone: core.core.test_it_trains_the_same_models"
  "style: clang_format"
  "style: flake8"
  "links and flags in the manual: docs.pages"
  "the README's commands: docs.walkthrough.test_the_readme_prints_what_it_shows"
  "federated training: integration.run.test_processes_and_simulator_make_the_same_model_and_replay_proves_it"
  "resuming: integration.run_resume.test_with_state_at_the_clients"
  "queues: integration.queue.test_runs_share_the_clients_and_come_to_the_same_models"
  "round programs: integration.programs.test_fed_buff_replays_bit_for_bit"
  "devices: integration.fleet.test_devices_that_check_in_once_train_a_model"
  "a standby: integration.standby.test_a_queue_goes_on_with_its_standby"
  "compression: integration.compression.test_messages_and_transfers_give_the_simulator_s_model"
  "direct transfers: integration.direct.test_clients_on_either_path_make_the_simulators_model"
  "personal models: integration.personal.test_ditto_follows_the_paper"
  "gossip with a coordinator: integration.peer_starts.test_all_ways_to_run_make_the_same_model"
  "gossip with a list: integration.gossip.test_mutual_tls"
  "resuming gossip: integration.gossip_resume.test_listed_peers_resume_if_one_has_a_later_checkpoint"
  "pairwise gossip: integration.pairwise.test_a_run_learns_and_ends_with_one_model"
  "secure sums: integration.secure_sum.test_run_equals_its_simulation_and_replays"
  "differential privacy: tables.private_survey.test_one_run_with_its_survey_may_use_a_whole_budget"
  "certificates: integration.certs.test_a_sites_key_never_leaves_it"
  "joining: integration.consortium.test_the_manual_reaches_a_secure_fit_and_pins_the_keys"
  "roles and the audit log: integration.access.test_roles_revocations_and_audit"
  "approvals: governance.approval.test_one_approval_covers_each_kind_of_run"
  "a site's record: governance.record.test_the_record_has_the_approved_text_and_outlasts_crashes"
  "limits of a site: integration.site.test_runs_go_on_without_a_site_that_refuses_them"
  "connection checks: integration.check.test_the_manuals_command_passes_and_leaves_no_trace"
  "monitoring of sites: integration.sites.test_roles_refusals_and_a_retired_site"
  "services: integration.service.test_clients_of_a_stopped_run_wait_for_the_next"
  "tables: tables.table_checks.test_positive_class"
  "pictures: integration.pictures.test_the_suggested_run_file_trains"
  "exported models: onnx.exported.test_a_client_gets_the_file_once_and_says_what_it_lacks"
  "exact fits: statistics.newton.test_fits_equal_the_pooled_ones"
  "boosted trees: trees.trees.test_every_way_to_run_gives_the_same_bits"
  "validation: statistics.validation.test_a_logistic_model"
  "descriptions and summaries: docs.walkthrough.test_the_study_across_hospitals_finds_the_true_hazard_ratios"
  "ensembles: docs.walkthrough.test_the_mean_of_the_last_ensemble_is_the_model_of_the_run"
  "studies: papers.compare.test_tunes_on_held_out_rows_and_pairs_seeds"
  "TensorBoard's files: event_file_test"
  "reports in a browser: fit_browser_test"
  "the protocol: conformance_test"
  "the Python package: python_test.quick"
  "files of each release: integration.released.test_a_run_goes_on"
  "files of 0.2: integration.released_02.test_prepared_run_predicts_and_resumes"
  "files of 0.3: integration.released_03.test_private_run_resumes_with_its_plan_and_its_ledger"
  "released clients: integration.conversation.test_released_clients_with_our_coordinator")
list(TRANSFORM PARLEY_QUICK_TESTS REPLACE "^.*: " "")

# Long variants that CI leaves out. Each line starts with the test that covers the same capability
# in CI.
set(PARLEY_LONG_VARIANTS
  "round_machine_test: round_machine_test.more"
  "gossip_test: gossip_test.more"
  "local_gd_test: local_gd_test.more"
  "programs_run_test: programs_run_test.more"
  "config_test: combinations_test"
  "secure_memory_test: memory_test"
  "report_browser_test.basic: report_browser_test"
  "docs.pages: docs.site"
  "test_the_readme_prints_what_it_shows: docs.walkthrough.test_gossip_makes_one_model_with_a_coordinator"
  "test_the_study_across_hospitals_finds_the_true_hazard_ratios: recipes_test"
  "test_the_commands_of_all_other_pages_succeed: integration.consortium.test_the_other_tutorials_follow_on_the_same_coordinator"
  "describe_reference_test: describe_test"
  "fit_analyses_test: fit_command_test"
  "test_cross_validation: statistics.validation.test_a_study_on_a_queue"
  "test_leaving_out: governance.one_approval.test_colon"
  "test_leaving_out: governance.one_approval.test_heart"
  "test_one_approval_covers_pooled_counts_and_results_by_site: governance.one_approval.test_pinned_sites_validate_subgroups_and_hold_out_rows"
  "test_exported: integration.settings.test_exported_gossip"
  "test_commands_outlast_a_paused_leader: integration.standby.test_a_leader_is_paused_in_every_phase"
  "test_tunes_compares_and_goes_on: papers.decentralization.test_the_abstracts_script_agrees_with_the_diagnostics"
  "test_tunes_compares_and_goes_on: papers.decentralization.test_processes_make_the_same_models"
  "test_resumed_peers_repeat_their_rounds_for_free: integration.gossip_private.test_the_evaluation_of_a_stop_counts_after_resuming"
  "test_the_others_continue_without_a_dead_peer: integration.gossip_relay.test_a_link_becomes_direct_and_outlives_the_coordinator"
  "test_other_graphs_and_a_firewall_that_never_answers: integration.gossip_relay.test_sites_behind_nat_keep_their_bits_through_a_restart"
  "test_all_ways_to_run_make_the_same_model: integration.gossip.test_the_models_are_those_of_the_simulator"
  "test_a_run_tells_how_far_apart_its_peers_are: integration.gossip_run.test_the_example_says_live_how_its_peers_do"
  "test_a_resumed_rendezvous_hears_all_that_it_has_missed: integration.gossip_outage.test_the_peers_finish_whenever_the_rendezvous_dies"
  "test_a_resumed_rendezvous_hears_all_that_it_has_missed: integration.gossip_run.test_a_killed_rendezvous_does_not_stop_its_peers"
  "test_a_dead_peer_costs_its_edges_until_it_is_back: integration.gossip_run.test_without_a_rendezvous_a_dead_peer_costs_its_edges_until_it_is_back"
  "test_a_dead_peer_costs_its_edges_until_it_is_back: integration.gossip.test_the_others_finish_when_one_is_killed"
  "test_a_local_run_has_its_model_whoever_was_killed: integration.gossip_run.test_the_others_go_on_without_a_peer_that_was_killed"
  "test_a_peer_that_was_killed_may_be_started_anew_elsewhere: integration.gossip_run.test_a_client_with_data_of_its_own_joins_a_run_that_goes_on"
  "test_a_peer_that_was_killed_comes_back_under_its_name: integration.pairwise.test_the_others_finish_when_one_is_killed")
list(TRANSFORM PARLEY_LONG_VARIANTS REPLACE "^.*: " "")

# Labels those tests of the current folder that are listed above. CMake 3.25 cannot set the
# properties of another folder's tests, so each folder calls this at its end.
function(parley_label_tiers)
  get_directory_property(tests TESTS)
  foreach(test IN LISTS tests)
    if(test IN_LIST PARLEY_QUICK_TESTS)
      set_property(TEST ${test} APPEND PROPERTY LABELS quick)
    elseif(test IN_LIST PARLEY_LONG_VARIANTS)
      set_property(TEST ${test} APPEND PROPERTY LABELS extended)
    endif()
  endforeach()
  set_property(GLOBAL APPEND PROPERTY PARLEY_LABELLED_TESTS ${tests})
endfunction()

# Call this after all folders have been added.
function(parley_finish_tiers)
  get_property(labelled GLOBAL PROPERTY PARLEY_LABELLED_TESTS)
  set(missing ${PARLEY_QUICK_TESTS} ${PARLEY_LONG_VARIANTS})
  list(REMOVE_ITEM missing ${labelled})
  if(missing)
    message(FATAL_ERROR "tests/tiers.cmake lists tests that do not exist, or whose folder does "
      "not call parley_label_tiers: ${missing}")
  endif()
  # No quick test needs these, so only the target `test_programs` builds them.
  add_custom_target(test_programs)
  foreach(target fuzz_test parley_fuzz_support idle-clients idle-peer packet-relay rows-client
      stop-at)
    if(TARGET ${target})
      set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
      add_dependencies(test_programs ${target})
    endif()
  endforeach()
endfunction()
