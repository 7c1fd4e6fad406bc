add_library(parley_data STATIC
  arrays.cc
  csv/csv_options.cc
  csv/dates.cc
  csv/syntax.cc
  images/cifar10.cc
  csv/codes.cc
  csv/csv_number.cc
  dataset.cc
  encoding.cc
  input/file_kind.cc
  generators.cc
  splits/held_out.cc
  images/idx.cc
  images/image_folder.cc
  images/image_transform.cc
  input/input_file.cc
  libsvm.cc
  input/line_reader.cc
  splits/partition.cc
  splits/partitioned.cc
  images/picture.cc
  images/picture_files.cc
  images/picture_jpeg.cc
  images/picture_orientation.cc
  images/picture_png.cc
  source.cc
  spelling.cc
  input/spooled_pipe.cc
  splits/stable_split.cc
  targets.cc
  text.cc
  input/unpacker.cc
  index_base.cc
)
target_link_libraries(parley_data
  PUBLIC parley_base parley_files parley_model absl::span absl::status absl::statusor
         ZLIB::ZLIB
  PRIVATE absl::cleanup absl::node_hash_map absl::strings JPEG::JPEG PNG::PNG PkgConfig::UTF8PROC PkgConfig::XXHASH)
# The headers of libjpeg and libpng define macros with common names.
set_source_files_properties(images/picture_jpeg.cc images/picture_png.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_precompile_headers(parley_data REUSE_FROM parley_precompiled_common)
# GCC takes a file in a unity build for a header, and warns of its local types.
set_source_files_properties(generators.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
