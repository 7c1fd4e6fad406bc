#include "server/assembly/survey_run.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/report/result_files.h"
#include "common/wire/checksum.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/secure/secure_program.h"
#include "server/assembly/masked_sum_store.h"
#include "server/store/sealed_sum_file.h"

namespace parley {

absl::StatusOr<std::unique_ptr<SurveyDriver>> AssembleSurvey(
    BasicDriverOptions options, bool awaits_downloads,
    SurveyDriver::OnSurveyed on_surveyed) {
  SurveyDriver::Parts parts;
  PARLEY_ASSIGN_OR_RETURN(parts.store,
                          RunStore::Open({.folder = options.folder,
                                          .config = options.config,
                                          .resume = options.resume}));
  RunStore& store = *parts.store;
  RoundMachineOptions& machine = parts.machine;
  if (!HasModel(options.config)) machine.finished = store.finished();
  // Any positive time waits for downloads. Absent sites are not waited for.
  if (awaits_downloads && !HasModel(options.config)) {
    machine.linger = absl::Milliseconds(1);
  }
  // An earlier attempt may have left a description.
  if (Describes(options.config) && machine.finished.empty()) {
    RemoveFile(store.Path(kDescriptionFile)).IgnoreError();
  }
  if (options.config.has_privacy()) {
    // A survey that is repeated with the same settings keeps its id and sums.
    machine.run_id = store.run_id();
    machine.model_hash = Checksum(PrintRun(options.config));
    for (v1::SealedSum& sum : ReadSealedSums(options.folder)) {
      if (sum.round() != 0 || sum.subject() != machine.model_hash) continue;
      machine.run_id = sum.run_id();
      machine.sealed.push_back(std::move(sum));
    }
  }
  parts.make_program = [](const v1::RunConfig& config, RoundContext* context) {
    return WithSecureSums(MakeSurveyProgram(config, context), context);
  };
  parts.sums =
      std::make_unique<MaskedSumStore>(options.folder, store.durable());
  return SurveyDriver::Create(std::move(options), std::move(parts),
                              std::move(on_surveyed));
}

}  // namespace parley
