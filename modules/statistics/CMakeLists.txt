find_path(BOOST_MATH_FOLDER boost/math/special_functions/beta.hpp REQUIRED)
parley_module_library(parley_statistics description fit math validation LIBS parley_survey)
target_link_libraries(parley_statistics PRIVATE $<BUILD_INTERFACE:Eigen3::Eigen>)
set_target_properties(parley_statistics PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
# -O2 leaves the plain loops over a row's terms as they are.
set_source_files_properties(fit/likelihood.cc PROPERTIES
  COMPILE_OPTIONS $<$<CONFIG:Release>:-O3> SKIP_PRECOMPILE_HEADERS ON)
target_include_directories(parley_statistics SYSTEM PRIVATE ${BOOST_MATH_FOLDER})
# Boost.Math does not compile without exceptions, although this file's policy throws none.
set_source_files_properties(math/distributions.cc PROPERTIES
  COMPILE_OPTIONS -fexceptions SKIP_PRECOMPILE_HEADERS ON)
target_link_libraries(parley_modules PUBLIC parley_statistics)
