# One target a folder; each names what it stands on.
foreach(folder strategies aggregators selection registry store run transfer round algorithms observers
    assembly rendezvous host access rpc http program)
  add_subdirectory(${folder})
endforeach()

add_executable(parley-server main.cc)
target_link_libraries(parley-server PRIVATE parley_server_program)
target_precompile_headers(parley-server REUSE_FROM parley_precompiled_messages)
