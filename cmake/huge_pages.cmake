# Sets PARLEY_HUGE_PAGES to environment variables that make GCC ask for transparent huge pages.
# Many systems give them only on request, and GCC touches up to a gigabyte for each unit, so it
# spends much of its time on page faults and address translation. Its output does not change.
set(PARLEY_HUGE_PAGES)
set(source ${CMAKE_CURRENT_LIST_DIR}/huge_pages.cc)
set(library ${PROJECT_BINARY_DIR}/huge_pages.so)
# This target is never built. It puts the source into compile_commands.json, for the linters.
add_library(parley_huge_pages OBJECT EXCLUDE_FROM_ALL ${source})

# LD_PRELOAD cannot express a path with a space or a colon.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT CMAKE_CROSSCOMPILING AND NOT library MATCHES "[ :]")
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -O2 -shared -fPIC -nostdlib ${source} -o ${library}
    RESULT_VARIABLE failed)
  if(failed)
    message(WARNING "${source} does not compile, so the build may be slower.")
  else()
    set(PARLEY_HUGE_PAGES LD_PRELOAD=${library} GLIBC_TUNABLES=glibc.malloc.hugetlb=1)
  endif()
endif()
