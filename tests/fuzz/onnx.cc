// An exported model as far as we read it ourselves: nothing is run.
#include "modules/onnx/model/exported_file.h"
#include "modules/onnx/model/row_check.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(onnx) {
  const MemoryFile file(input);
  const auto model = ExportedFile::Read(file.path());
  if (!model.ok()) return;
  CheckTarget(**model, -100).IgnoreError();
  (*model)->Predictor((*model)->Start());
  (*model)->TrainingStep();
  (*model)->Evaluation();
}

}  // namespace parley
