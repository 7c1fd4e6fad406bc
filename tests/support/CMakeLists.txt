add_library(parley_test_support STATIC virtual_clock.cc)
target_link_libraries(parley_test_support PUBLIC parley_base GTest::gmock)

if(TARGET parley_client_rpc AND TARGET parley_client_session)
  add_executable(idle-clients idle_clients.cc)
  target_link_libraries(idle-clients PRIVATE parley_client_rpc parley_client_session)
  add_executable(idle-peer idle_peer.cc)
  target_link_libraries(idle-peer PRIVATE parley_client_program)
  add_executable(personal-client personal_client.cc)
  target_link_libraries(personal-client PRIVATE parley_client_program)
  add_executable(rows-client rows_client.cc)
  target_link_libraries(rows-client PRIVATE parley_client_program)
endif()

add_executable(packet-relay packet_relay.cc)
target_link_libraries(packet-relay PRIVATE parley_base)

add_library(stop-at MODULE stop_at.cc)
set_target_properties(stop-at PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
  CXX_VISIBILITY_PRESET default)
