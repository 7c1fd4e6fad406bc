# One target a folder; each names what it stands on.
foreach(folder precompiled base kernels model measures topology files data wire privacy bridge rpc http certs config features setup costs report)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
