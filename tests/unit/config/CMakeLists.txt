parley_test(config_test PARSERS
  SOURCES build_test.cc central_evaluator_test.cc client_features_test.cc combinations_test.cc
          defaults_test.cc diagnostics_test.cc stored_run_test.cc exported_run_test.cc
          examples_test.cc explain_test.cc stated_defaults_test.cc
          gossip_fields_test.cc ineffective_settings_test.cc load_test.cc measure_rules_test.cc
          model_notes_test.cc newton_rules_test.cc overrides_test.cc own_data_test.cc
          ranges_test.cc rules_test.cc run_gossip_test.cc
          run_text_test.cc run_topology_test.cc wanted_clients_test.cc
  LIBS parley_costs parley_wire parley_test_support)
target_compile_definitions(config_test PRIVATE
  PARLEY_DEFAULTS_01="${PROJECT_SOURCE_DIR}/tests/released/0.1.0/defaults.txt"
  PARLEY_DEFAULTS_02="${PROJECT_SOURCE_DIR}/tests/released/0.2.0/defaults.txt"
  PARLEY_COMBINATIONS_PAGE="${PROJECT_SOURCE_DIR}/docs/combinations.md"
  PARLEY_EXPORTED="${PROJECT_SOURCE_DIR}/tests/exported"
  PARLEY_EXAMPLES="${CMAKE_CURRENT_SOURCE_DIR}/../../../examples")

parley_test(privacy_config_test
  SOURCES dp_plan_test.cc privacy_rules_test.cc
  LIBS parley_costs parley_test_support)
