add_library(parley_setup STATIC
  build.cc
  central_evaluator.cc
  class_labels.cc
  stored_run.cc
  earlier_model.cc
  facts.cc
  layout_check.cc
  load.cc
  model_notes.cc
  own_data.cc
  own_data_form.cc
  positive_class.cc
  probe_data.cc
  sources.cc
  start.cc
)
target_link_libraries(parley_setup
  PUBLIC parley_features parley_files)
target_precompile_headers(parley_setup REUSE_FROM parley_precompiled_messages)
