add_library(parley_wire STATIC
  checksum.cc
  codec.cc
  codec/encoder.cc
  codec/levels.cc
  codec/low_rank.cc
  codec/rate.cc
  codec/tensors.cc
  coded_payload.cc
  encoding.cc
  failure.cc
  inline_chunks.cc
  parameter_sink.cc
  payload_source.cc
  protocol_version.cc
  proxy_refusal.cc
  spec.cc
  valid_text.cc
  warnings.cc
)
target_link_libraries(parley_wire PUBLIC
  parley_proto parley_model parley_kernels parley_base
  absl::cord absl::span absl::status absl::statusor absl::strings PkgConfig::XXHASH)
target_precompile_headers(parley_wire REUSE_FROM parley_precompiled_messages)
# Its loops are written to be vectorized.
set_source_files_properties(codec/levels.cc PROPERTIES
  COMPILE_OPTIONS "-O3;-fno-trapping-math" SKIP_PRECOMPILE_HEADERS ON)
