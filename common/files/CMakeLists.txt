add_library(parley_files STATIC
  fence.cc
  file_hash.cc
  file_io.cc
  npz.cc
  number_type.cc
  output.cc
  parameter_file.cc
  peer_models.cc
  private_file.cc
  rewrite_file.cc
  safetensors.cc
  scratch_file.cc
  tensor_file.cc
  zip_reader.cc
  zip_writer.cc
)
set_source_files_properties(safetensors.cc zip_reader.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(parley_files
  PUBLIC parley_model parley_base absl::function_ref
  PRIVATE ZLIB::ZLIB)
target_precompile_headers(parley_files REUSE_FROM parley_precompiled_common)
