# Options that shorten the build. Numeric code and state machines keep their optimization level.

# parley_add_options(OPTIONS LIBRARY...). A core build lacks the modules' libraries.
function(parley_add_options options)
  foreach(library IN LISTS ARGN)
    if(TARGET ${library} OR NOT PARLEY_CORE)
      target_compile_options(${library} PRIVATE ${options})
    endif()
  endforeach()
endfunction()

# Parley reports errors as statuses, so it is compiled without exceptions, which takes less time.
# These libraries keep them, because gRPC, cpp-httplib or a user's program calls them directly
# and may catch what the standard library throws.
parley_add_options(-fexceptions parley_precompiled_rpc parley_proto_grpc parley_rpc parley_http
  parley_server_rpc parley_server_http parley_server_program parley_client_rpc
  parley_modules_program parley_client_program parley_cli_shared parley_cli_run parley_cli)

# parley_compile_together(HOST LIBRARY...): in a unity build, compiles the libraries' sources
# in one unit of HOST, with its options. Each unit spends about four seconds on templates that
# all the others have too. Sources that are generated or have options of their own stay where
# they are. No library outside a group may both use it and be used by it.
function(parley_compile_together host)
  if(NOT CMAKE_UNITY_BUILD)
    return()
  endif()
  set_target_properties(${host} PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
  foreach(library IN LISTS ARGN)
    get_target_property(folder ${library} SOURCE_DIR)
    get_target_property(sources ${library} SOURCES)
    set(staying ${PROJECT_BINARY_DIR}/common/precompiled/empty.cc)
    foreach(source IN LISTS sources)
      cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY ${folder})
      foreach(property GENERATED SKIP_UNITY_BUILD_INCLUSION COMPILE_OPTIONS)
        get_property(${property} SOURCE ${source} DIRECTORY ${folder} PROPERTY ${property})
      endforeach()
      if(GENERATED OR SKIP_UNITY_BUILD_INCLUSION OR COMPILE_OPTIONS)
        list(APPEND staying ${source})
      else()
        target_sources(${host} PRIVATE ${source})
      endif()
    endforeach()
    set_target_properties(${library} PROPERTIES SOURCES "${staying}" UNITY_BUILD OFF)
    set_property(SOURCE ${PROJECT_BINARY_DIR}/common/precompiled/empty.cc DIRECTORY ${folder}
      PROPERTY SKIP_PRECOMPILE_HEADERS ON)
    get_target_property(needed ${library} LINK_LIBRARIES)
    list(REMOVE_ITEM needed ${host})
    target_link_libraries(${host} PUBLIC ${library} PRIVATE ${needed})
    target_link_libraries(${library} PUBLIC ${host})
  endforeach()
endfunction()

parley_compile_together(parley_privacy parley_measures parley_wire parley_bridge parley_metrics)
parley_compile_together(parley_setup parley_config parley_features)
parley_compile_together(parley_report parley_costs)
parley_compile_together(parley_http parley_certs)
parley_compile_together(parley_server_run parley_server_strategies parley_server_selection
  parley_server_registry parley_server_store parley_server_aggregators)
parley_compile_together(parley_server_round_machine parley_server_transfer parley_server_rendezvous)
parley_compile_together(parley_server_assembly parley_server_round parley_server_observers
  parley_server_algorithms)
parley_compile_together(parley_server_rpc parley_server_access)
parley_compile_together(parley_server_program parley_server_http)
parley_compile_together(parley_client_stages parley_client_sdk parley_client_state
  parley_client_tasks parley_client_privacy)
if(NOT PARLEY_CORE)
  parley_compile_together(parley_tables parley_expressions)
  parley_compile_together(parley_prepare parley_trees)
endif()

if(PARLEY_SANITIZE)  # These builds set one level for everything.
  return()
endif()

# These libraries pass messages and make decisions. They leave loops over numbers to others.
parley_add_options("${PARLEY_CONTROL_OPTIONS}" parley_proto parley_rpc parley_report
  parley_server_round_machine parley_server_assembly parley_server_host parley_server_rpc
  parley_client_stages parley_client_session parley_client_gossip parley_client_rpc
  parley_client_program parley_modules_server parley_modules_client parley_cli)

# No round spends its time in these libraries, but they do some work in each round or for each
# row. They get -O1.
parley_add_options("${PARLEY_WARM_OPTIONS}" parley_report parley_survey parley_server_host
  parley_client_program parley_cli parley_modules parley_study parley_studies)

# These read and check settings, or serve pages. They get -Og, which compiles in about two thirds
# of -O2's time. The linker keeps one copy of each template instance, and it may be this slower
# one, so code that uses Eigen does not belong here.
parley_add_options("${PARLEY_COLD_OPTIONS}" parley_proto_grpc parley_onnx_proto parley_http
  parley_certs parley_config parley_features parley_setup parley_costs parley_server_access
  parley_server_http parley_server_program parley_modules_program parley_no_modules parley_cli_shared
  parley_cli_run)
