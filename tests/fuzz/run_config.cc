// A run file that can be read, with anything in its fields.
#include <google/protobuf/text_format.h>

#include "common/base/log.h"
#include "common/config/run_text.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

constexpr const char* kRuns[] = {
    R"(model { softmax {} }
       data { train { mixture { rows: 60 features: 4 classes: 3 } }
              partition { parts: 2 } }
       local { sgd { batch_size: 10 epochs: 1 }
               step_size { initial: 0.1 } }
       stop { rounds: 3 })",
    R"(model { mlp { hidden: 8 } }
       data { train { mixture { rows: 60 features: 4 classes: 3 } }
              partition { parts: 5 } }
       local { sgd { batch_size: 10 epochs: 1 }
               step_size { initial: 0.1 } }
       gossip { topology { ring {} } }
       stop { rounds: 3 })"};

}  // namespace

PARLEY_FUZZ(run_config) {
  Tape tape(input);
  v1::RunConfig config;
  PARLEY_CHECK(google::protobuf::TextFormat::ParseFromString(
      kRuns[tape.Below(2)], &config));
  config.set_name("run");
  for (int i = 0; i < 4; ++i) tape.Distort(&config);
  MakePathsAbsolute("/nowhere", &config);
  if (!CompleteRun(&config).empty()) return;
  ModelSpecOf(config).IgnoreError();
  // What ran is kept in this form, and read again.
  const absl::Status again = LoadRunText(PrintRun(config), "run").status();
  if (!again.ok()) Fatal(__FILE__, __LINE__, again.ToString());
}

}  // namespace parley
