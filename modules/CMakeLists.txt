# parley_module_library(NAME FOLDER... [HEADER common|messages|rpc] LIBS ...): a library of all
# sources in these folders, with that precompiled header.
function(parley_module_library name)
  cmake_parse_arguments(arg "" "HEADER" "LIBS" HEADER messages ${ARGN})
  list(TRANSFORM arg_UNPARSED_ARGUMENTS APPEND /*.cc)
  file(GLOB sources CONFIGURE_DEPENDS ${arg_UNPARSED_ARGUMENTS})
  add_library(${name} STATIC ${sources})
  target_link_libraries(${name} PUBLIC ${arg_LIBS})
  target_precompile_headers(${name} REUSE_FROM parley_precompiled_${arg_HEADER})
endfunction()

# The parts that plug into one layer of the framework share a library, because each compiled unit
# costs seconds. A module's CMakeLists.txt links its own libraries to parley_modules.
parley_module_library(parley_modules */rules */data */report LIBS parley_report)
parley_module_library(parley_modules_server */server LIBS parley_modules parley_server_assembly)
parley_module_library(parley_modules_client */client */client/*
  LIBS parley_modules parley_client_session)
parley_module_library(parley_modules_program */program HEADER rpc
  LIBS parley_modules_client parley_client_program)
file(GLOB commands CONFIGURE_DEPENDS */cli/*.cc)
target_sources(parley_cli PRIVATE ${commands})

foreach(module IN LISTS PARLEY_MODULES)
  add_subdirectory(${module})
endforeach()
