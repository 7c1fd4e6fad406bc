file(READ sources/convert_table.py convert_table)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS sources/convert_table.py)
configure_file(sources/convert_table.inc.in convert_table.inc @ONLY)

parley_module_library(parley_expressions expressions LIBS parley_data parley_proto)
parley_module_library(parley_tables csv sources LIBS parley_expressions)
target_link_libraries(parley_tables PRIVATE
  absl::cleanup absl::node_hash_map PkgConfig::SQLITE PkgConfig::UTF8PROC)
target_include_directories(parley_tables PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
parley_module_library(parley_prepare prepare LIBS parley_tables parley_privacy)
target_link_libraries(parley_prepare PRIVATE PkgConfig::UTF8PROC)
parley_module_library(parley_survey question survey LIBS parley_prepare parley_setup)
target_link_libraries(parley_modules PUBLIC parley_survey)
