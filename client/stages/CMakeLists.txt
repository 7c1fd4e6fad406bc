# The stages of a task's result, and the table that orders them.
add_library(parley_client_stages STATIC
  compression_stage.cc
  duplicate_stage.cc
  masking_stage.cc
  norm_stage.cc
  overlap.cc
  repeat_stage.cc
  stage_table.cc
)
target_link_libraries(parley_client_stages PUBLIC parley_client_privacy)
target_precompile_headers(parley_client_stages REUSE_FROM parley_precompiled_messages)
