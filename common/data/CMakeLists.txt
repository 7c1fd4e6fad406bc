add_library(parley_data STATIC
  arrays.cc
  cifar10.cc
  codes.cc
  csv.cc
  csv_columns.cc
  csv_edits.cc
  csv_evaluator.cc
  csv_layout.cc
  csv_line.cc
  csv_number.cc
  csv_records.cc
  csv_rows.cc
  csv_sample.cc
  csv_troubles.cc
  dataset.cc
  encoding.cc
  file_kind.cc
  generators.cc
  held_out.cc
  idx.cc
  image_folder.cc
  image_transform.cc
  input_file.cc
  libsvm.cc
  line_reader.cc
  partition.cc
  partitioned.cc
  picture.cc
  picture_files.cc
  picture_jpeg.cc
  picture_orientation.cc
  picture_png.cc
  row_keys.cc
  source.cc
  spelling.cc
  spooled_pipe.cc
  stable_split.cc
  targets.cc
  text.cc
  unpacker.cc
  index_base.cc
)
target_link_libraries(parley_data
  PUBLIC parley_base parley_expressions parley_files parley_model absl::span absl::status absl::statusor
         ZLIB::ZLIB
  PRIVATE absl::cleanup absl::node_hash_map absl::strings JPEG::JPEG PNG::PNG PkgConfig::UTF8PROC PkgConfig::XXHASH)
# The headers of libjpeg and libpng define macros with common names.
set_source_files_properties(picture_jpeg.cc picture_png.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_precompile_headers(parley_data REUSE_FROM parley_precompiled_common)
# GCC takes a file in a unity build for a header, and warns of its local types.
set_source_files_properties(generators.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
