# The messages (parley_proto) and the gRPC stubs (parley_proto_grpc), made from
# parley/v1/*.proto.
find_program(PROTOC protoc REQUIRED)
find_program(GRPC_CPP_PLUGIN grpc_cpp_plugin REQUIRED)

set(messages model run measures summary privacy coordinator peer admin journal event_file study
    decentralization access site bridge ledger survey fit description provenance row_history
    site_record enrolment trees validation relay warning setting)
set(services coordinator peer admin enrolment relay)
set(out ${CMAKE_CURRENT_BINARY_DIR})

list(TRANSFORM messages REPLACE ".+" "${CMAKE_CURRENT_SOURCE_DIR}/parley/v1/\\0.proto"
     OUTPUT_VARIABLE protos)

# Files are generated in a scratch folder and copied only if they differ, so
# that a changed comment recompiles nothing.
set(scratch ${out}/scratch)
file(MAKE_DIRECTORY ${scratch} ${out}/parley/v1)
foreach(name IN LISTS messages)
  set(files parley/v1/${name}.pb.cc parley/v1/${name}.pb.h)
  set(flags --cpp_out=${scratch})
  if(name IN_LIST services)
    list(APPEND files parley/v1/${name}.grpc.pb.cc parley/v1/${name}.grpc.pb.h)
    list(APPEND flags --grpc_out=${scratch}
         --plugin=protoc-gen-grpc=${GRPC_CPP_PLUGIN})
    list(APPEND grpc_sources ${out}/parley/v1/${name}.grpc.pb.cc)
  endif()
  list(APPEND message_sources ${out}/parley/v1/${name}.pb.cc)
  list(TRANSFORM files PREPEND ${scratch}/ OUTPUT_VARIABLE fresh)
  list(TRANSFORM files PREPEND ${out}/ OUTPUT_VARIABLE generated)
  add_custom_command(
    OUTPUT ${generated}
    COMMAND ${PROTOC} -I ${CMAKE_CURRENT_SOURCE_DIR} ${flags}
            parley/v1/${name}.proto
    COMMAND ${CMAKE_COMMAND} -E copy_if_different ${fresh} ${out}/parley/v1
    DEPENDS ${protos}
    VERBATIM)
endforeach()

add_library(parley_proto STATIC ${message_sources})
target_include_directories(parley_proto SYSTEM PUBLIC $<BUILD_INTERFACE:${out}>)
target_link_libraries(parley_proto PUBLIC protobuf::libprotobuf)
# No round reads or writes these messages, except the relay's, which are mostly one copied field.
set(cold run admin event_file study decentralization access site survey fit description provenance
    row_history site_record enrolment summary ledger validation relay setting)
set(hot ${messages})
list(REMOVE_ITEM hot ${cold})
# Generated sources have names in common. Those of protobuf 3.21 are known, so a unity build
# can rename them and compile the sources as two units.
set_target_properties(parley_proto PROPERTIES UNITY_BUILD OFF)
set(precompiled common/precompiled/protobuf.h)
if(CMAKE_UNITY_BUILD AND Protobuf_VERSION MATCHES "^3\\.21\\.")
  foreach(unit hot cold)
    list(TRANSFORM ${unit} REPLACE ".+" [[
#define schemas schemas_\0
#define file_default_instances file_default_instances_\0
#include "parley/v1/\0.pb.cc"
#undef schemas
#undef file_default_instances
]])
    string(CONCAT text "#include \"${precompiled}\"\n" ${${unit}})
    file(CONFIGURE OUTPUT ${out}/${unit}.cc CONTENT "${text}")
    target_sources(parley_proto PRIVATE ${out}/${unit}.cc)
  endforeach()
  set_source_files_properties(${message_sources} PROPERTIES HEADER_FILE_ONLY ON)
  set(cold ${out}/cold.cc)
else()
  target_precompile_headers(parley_proto PRIVATE ${PROJECT_SOURCE_DIR}/${precompiled})
  list(TRANSFORM cold REPLACE ".+" "${out}/parley/v1/\\0.pb.cc")
endif()
if(NOT PARLEY_SANITIZE)
  set_source_files_properties(${cold} PROPERTIES COMPILE_OPTIONS "${PARLEY_COLD_OPTIONS}")
endif()

# Exported models are files of somebody else's format.
set(onnx ${out}/onnx/onnx.pb.cc ${out}/onnx/onnx.pb.h)
add_custom_command(
  OUTPUT ${onnx}
  COMMAND ${PROTOC} -I ${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=${out} onnx/onnx.proto
  DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/onnx/onnx.proto
  VERBATIM)
add_library(parley_onnx_proto STATIC ${onnx})
target_include_directories(parley_onnx_proto SYSTEM PUBLIC $<BUILD_INTERFACE:${out}>)
target_link_libraries(parley_onnx_proto PUBLIC protobuf::libprotobuf)

add_library(parley_proto_grpc STATIC ${grpc_sources})
target_link_libraries(parley_proto_grpc PUBLIC parley_proto gRPC::grpc++)
