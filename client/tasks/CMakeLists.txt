add_library(parley_client_tasks STATIC
  ditto.cc
  drift_correction.cc
  exchanged_classes.cc
  held_model.cc
  loop_model.cc
  message.cc
  personal_state.cc
  scaffold.cc
  spare_vectors.cc
  sums.cc
  task_download.cc
  task_handler.cc
  task_output.cc
  task_stage.cc
  trainer_tasks.cc
)
target_link_libraries(parley_client_tasks PUBLIC parley_client_state parley_features parley_kernels parley_privacy parley_wire parley_proto)
target_precompile_headers(parley_client_tasks REUSE_FROM parley_precompiled_messages)
