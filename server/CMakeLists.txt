# One target a folder; each names what it stands on.
foreach(folder strategies aggregators selection registry store run transfer round algorithms observers
    assembly rendezvous host access rpc http program)
  add_subdirectory(${folder})
endforeach()

# tools/modules links the programs.
add_library(parley_server_main OBJECT main.cc)
target_link_libraries(parley_server_main PUBLIC parley_server_program)
target_precompile_headers(parley_server_main REUSE_FROM parley_precompiled_messages)
