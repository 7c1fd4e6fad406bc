# One target a folder; each names what it stands on.
foreach(folder sim study study/compare study/cross_site study/decentralization
    study/implicit_bias cli)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
