# Options that shorten the build where the speed of the code does not matter.

# These libraries read files and flags, or write reports. No round spends its time in them,
# so they are compiled with -O1, which takes a third less time than -O2.
set(cold_libraries
  parley_proto_grpc parley_onnx_proto parley_http parley_certs parley_report
  parley_config parley_features parley_setup parley_survey parley_costs
  parley_server_access parley_server_host parley_server_http parley_server_program
  parley_client_page parley_client_program parley_cli_run parley_cli
  parley_study parley_study_compare parley_study_cross_site parley_study_decentralization)
if(PARLEY_SANITIZE)  # These builds set one level for everything.
  return()
endif()
foreach(library IN LISTS cold_libraries)
  target_compile_options(${library} PRIVATE ${PARLEY_COLD_OPTIONS})
endforeach()
