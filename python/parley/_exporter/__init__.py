"""The parts of parley.export_model, which translate a training step to ONNX."""
