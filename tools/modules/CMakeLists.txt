# A program gets the hooks of each layer that it links: from all modules or, if it has the
# property PARLEY_CORE or the build has no modules, from none. CMake passes them on only
# through PUBLIC links.
set(is_program
  $<IN_LIST:$<TARGET_PROPERTY:TYPE>,EXECUTABLE$<SEMICOLON>SHARED_LIBRARY$<SEMICOLON>MODULE_LIBRARY>)
set(is_core $<OR:$<BOOL:${PARLEY_CORE}>,$<BOOL:$<TARGET_PROPERTY:PARLEY_CORE>>>)

add_library(parley_no_modules OBJECT none.cc)
target_link_libraries(parley_no_modules PUBLIC parley_setup)
target_precompile_headers(parley_no_modules REUSE_FROM parley_precompiled_messages)
set_property(TARGET parley_data APPEND PROPERTY INTERFACE_LINK_LIBRARIES_DIRECT
  $<BUILD_INTERFACE:$<$<AND:${is_program},${is_core}>:parley_no_modules>>)

# ./quickstart trains with these before it compiles the modules.
file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/core)
foreach(program run server client)
  add_executable(core-${program} $<TARGET_OBJECTS:parley_${program}_main>)
  target_link_libraries(core-${program} PRIVATE parley_${program}_main)
  set_target_properties(core-${program} PROPERTIES PARLEY_CORE ON
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  # With OUTPUT_NAME, Ninja would take the target parley-server to mean this program.
  add_custom_command(TARGET core-${program} POST_BUILD COMMAND ${CMAKE_COMMAND} -E create_hardlink
    core-${program} ${PROJECT_BINARY_DIR}/core/parley-${program})
endforeach()
add_custom_target(core_programs DEPENDS core-run core-server core-client)
if(PARLEY_CORE)
  return()
endif()

# parley_hooks(LAYER CALLER PROVIDER): the library CALLER calls the hooks that PROVIDER fills in.
function(parley_hooks layer caller provider)
  string(TOLOWER parley_${layer}_hooks table)
  add_library(${table} OBJECT all.cc)
  target_compile_definitions(${table} PRIVATE PARLEY_HOOKS=${layer}Hooks)
  target_link_libraries(${table} INTERFACE ${provider})
  set_property(TARGET ${caller} APPEND PROPERTY INTERFACE_LINK_LIBRARIES_DIRECT
    $<$<AND:${is_program},$<NOT:${is_core}>>:$<TARGET_NAME:${table}>>)
  install(TARGETS ${table} EXPORT parley
    OBJECTS DESTINATION ${CMAKE_INSTALL_LIBDIR}/parley COMPONENT development)
endfunction()

include(GNUInstallDirs)
parley_hooks(Data parley_data parley_tables)
parley_hooks(Run parley_config parley_modules)
parley_hooks(Setup parley_setup parley_modules)
parley_hooks(Report parley_report parley_modules)
parley_hooks(Server parley_server_algorithms parley_modules_server)
parley_hooks(Trainer parley_client_sdk parley_modules_client)
parley_hooks(Session parley_client_session parley_modules_client)
parley_hooks(Program parley_client_program parley_modules_program)

foreach(program server client)
  add_executable(parley-${program} $<TARGET_OBJECTS:parley_${program}_main>)
  target_link_libraries(parley-${program} PRIVATE parley_${program}_main)
endforeach()
