foreach(folder sim shared cli modules)
  add_subdirectory(${folder})
endforeach()
