foreach(kind html css js)
  set(file ${CMAKE_CURRENT_SOURCE_DIR}/site.${kind})
  file(READ ${file} site_${kind})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
endforeach()
configure_file(page_files.cc.in page_files.cc @ONLY)

add_library(parley_client_page STATIC
  site_page.cc
  site_view.cc
  ${CMAKE_CURRENT_BINARY_DIR}/page_files.cc
)
target_link_libraries(parley_client_page PRIVATE
  parley_client_session parley_client_state parley_http parley_report PkgConfig::HTTPLIB)
target_precompile_headers(parley_client_page REUSE_FROM parley_precompiled_rpc)
