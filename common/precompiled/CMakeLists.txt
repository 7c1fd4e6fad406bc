# Headers compiled once: the front end is most of the time that a source takes.
# A target takes part by target_precompile_headers(TARGET REUSE_FROM ...).
# An empty source, since CMake makes them as part of a target.
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc CONTENT "")

add_library(parley_precompiled_common OBJECT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
target_precompile_headers(parley_precompiled_common PRIVATE common.h)

add_library(parley_precompiled_messages OBJECT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
target_link_libraries(parley_precompiled_messages PRIVATE parley_proto)
target_precompile_headers(parley_precompiled_messages PRIVATE messages.h)

add_library(parley_precompiled_rpc OBJECT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
target_link_libraries(parley_precompiled_rpc PRIVATE parley_proto gRPC::grpc++)
target_precompile_headers(parley_precompiled_rpc PRIVATE messages.h <grpcpp/grpcpp.h>)
target_precompile_headers(parley_proto_grpc REUSE_FROM parley_precompiled_rpc)
