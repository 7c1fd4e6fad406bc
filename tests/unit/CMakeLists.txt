# One test program for each folder of common/, server/ and client/.
file(GLOB folders RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */CMakeLists.txt)
if(PARLEY_CORE)  # These also test how the framework works with its modules.
  list(FILTER folders EXCLUDE REGEX "^(cli|config|dp_client|limits)/")
endif()
foreach(folder IN LISTS folders)
  get_filename_component(folder ${folder} DIRECTORY)
  add_subdirectory(${folder})
endforeach()
