file(READ sources/convert_table.py convert_table)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS sources/convert_table.py)
configure_file(sources/convert_table.inc.in convert_table.inc @ONLY)

add_library(parley_data STATIC
  arrays.cc
  sources/column_types.cc
  sources/sql_database.cc
  sources/sql_query.cc
  sources/sql_text.cc
  images/cifar10.cc
  csv/codes.cc
  csv/csv.cc
  csv/csv_columns.cc
  csv/csv_edits.cc
  csv/csv_evaluator.cc
  csv/csv_layout.cc
  csv/csv_line.cc
  csv/csv_number.cc
  csv/csv_records.cc
  csv/csv_rows.cc
  csv/csv_sample.cc
  csv/csv_troubles.cc
  csv/typed_csv.cc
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
  splits/row_keys.cc
  source.cc
  spelling.cc
  sources/python_converter.cc
  sources/sqlite_file.cc
  sources/table_file.cc
  input/spooled_pipe.cc
  splits/stable_split.cc
  targets.cc
  text.cc
  input/unpacker.cc
  index_base.cc
)
target_link_libraries(parley_data
  PUBLIC parley_base parley_expressions parley_files parley_model absl::span absl::status absl::statusor
         ZLIB::ZLIB
  PRIVATE absl::cleanup absl::node_hash_map absl::strings JPEG::JPEG PNG::PNG PkgConfig::SQLITE PkgConfig::UTF8PROC PkgConfig::XXHASH)
# The headers of libjpeg and libpng define macros with common names.
set_source_files_properties(images/picture_jpeg.cc images/picture_png.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_include_directories(parley_data PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_precompile_headers(parley_data REUSE_FROM parley_precompiled_common)
# GCC takes a file in a unity build for a header, and warns of its local types.
set_source_files_properties(generators.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
