// Models from wherever they lie: run folders, checkpoints, parameter files.
#ifndef PARLEY_TOOLS_SHARED_MODEL_SOURCE_H_
#define PARLEY_TOOLS_SHARED_MODEL_SOURCE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/model/parameters.h"
#include "common/rpc/tls/credentials.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/admin_target.h"

namespace parley {

struct SourcedModel {
  std::string file;              // that it was read from
  std::optional<int64_t> round;  // that it was made in, where the file says so
  NamedParameters parameters;
  // What the model is, and how data is prepared for it (ModelPart), where
  // anything says it.
  std::optional<v1::RunConfig> model;
  std::shared_ptr<const void> files = {};  // that go with it
  FileNotes privacy = {};                  // As PrivacyNotes.
  bool best = false;                       // `round` is its run's best round.
  FileNotes limits =
      {};  // kUnfinishedNote and kMeanInterceptNote, if they apply.
};

// `source` is a run's folder (its latest whole checkpoint, else
// model.safetensors), a checkpoint, or a .safetensors or .npz file.
// NotFound: none of these. InvalidArgument or DataLoss: damaged.
absl::StatusOr<SourcedModel> ReadModel(const std::string& source);

// A parameter file anywhere below the run's folder `run`. Errors as above.
absl::StatusOr<SourcedModel> ReadModelOfRun(const std::string& file,
                                            const std::string& run);

// Returns FailedPrecondition if the model lacks its run's personal layers, or
// is no result: that of an unfinished fit, or an untrained or diverged one.
absl::Status CheckWholeModel(const SourcedModel& model);

// Which of a run's models, and how to get at it.
struct ModelChoice {
  bool best = false;    // not the latest
  bool latest = false;  // Even if the run has chosen its best round.
  std::string run;      // of a coordinator with several
  Security security;
};

// --best, --latest, --run, and how to reach a coordinator.
void AddModelFlags(Flags& flags, ModelChoice* choice);

// As above, but by default it is the best round's model if the run has chosen
// that as its result; `target` may also be the HOST:PORT of the run's
// coordinator, or the folder of its queue. Errors also as RunFiles.
absl::StatusOr<SourcedModel> ReadModel(const AdminTarget& target,
                                       const ModelChoice& choice);

// What the parameters of a run must look like: `run` is a run's folder or a run
// file. InvalidArgument: the run file is wrong. Data may have to be read.
absl::StatusOr<ParameterSpec> SpecOfRun(const std::string& run);

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_MODEL_SOURCE_H_
