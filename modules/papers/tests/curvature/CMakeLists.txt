parley_test(curvature_test
  SOURCES average_direction_test.cc disagreement_test.cc gradients_only_test.cc loss_surface_test.cc
          probe_rows_test.cc sharpness_test.cc
  LIBS parley_curvature parley_onnx parley_test_support)
