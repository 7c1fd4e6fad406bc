parley_test(cli_test
  SOURCES ask_sites_test.cc command_test.cc local_run_test.cc model_command_test.cc
          predict_test.cc progress_test.cc run_folder_test.cc supervisor_test.cc topology_command_test.cc
  LIBS parley_cli parley_test_support)
# It leaves threads of gRPC behind, which would take the signals that a Supervisor waits for.
parley_test(await_run_test SOURCES await_run_test.cc LIBS parley_cli parley_test_support)

# A parent that is killed, for supervisor_test.
add_executable(supervisor_parent supervisor_parent.cc)
target_link_libraries(supervisor_parent PRIVATE parley_cli)
add_dependencies(cli_test supervisor_parent)
target_compile_definitions(cli_test PRIVATE
  PARLEY_SOURCE="${PROJECT_SOURCE_DIR}" SUPERVISOR_PARENT="$<TARGET_FILE:supervisor_parent>")
