# One target a folder; each names what it stands on.
foreach(folder sdk state tasks privacy stages session gossip rpc page program)
  add_subdirectory(${folder})
endforeach()

add_executable(parley-client main.cc)
target_link_libraries(parley-client PRIVATE parley_client_program)
