# One target a folder; each names what it stands on.
foreach(folder sdk state tasks privacy stages session gossip rpc program)
  add_subdirectory(${folder})
endforeach()

# tools/modules links the programs.
add_library(parley_client_main OBJECT main.cc)
target_link_libraries(parley_client_main PUBLIC parley_client_program)
