foreach(folder sim cli modules)
  add_subdirectory(${folder})
endforeach()
