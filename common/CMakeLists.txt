# One target a folder; each names what it stands on.
foreach(folder precompiled base kernels model onnx measures topology files expressions data prepare analysis wire privacy trees statistics bridge rpc http certs config features setup survey costs report curvature)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
