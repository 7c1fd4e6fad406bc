add_library(parley_curvature STATIC
  average_direction.cc
  average_direction_meter.cc
  batch_norm.cc
  disagreement.cc
  loss_surface.cc
  probe_loss.cc
  probe_rows.cc
  sharpness.cc
  training_loss.cc
)
target_link_libraries(parley_curvature PUBLIC
  parley_setup parley_data parley_model parley_kernels parley_base parley_proto)
target_precompile_headers(parley_curvature REUSE_FROM parley_precompiled_messages)
