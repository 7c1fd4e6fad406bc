add_library(parley_expressions STATIC
  dates.cc
  expression.cc
  formula.cc
  functions.cc
  syntax.cc
)
target_link_libraries(parley_expressions
  PUBLIC parley_base absl::span absl::status absl::statusor absl::strings
  PRIVATE absl::str_format absl::time)
target_precompile_headers(parley_expressions REUSE_FROM parley_precompiled_common)
