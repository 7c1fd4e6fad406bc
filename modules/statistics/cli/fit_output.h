// Finds a run's exact fit, and prints it as `parley summary` does.
#ifndef PARLEY_MODULES_STATISTICS_CLI_FIT_OUTPUT_H_
#define PARLEY_MODULES_STATISTICS_CLI_FIT_OUTPUT_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "modules/statistics/cli/run_place.h"
#include "modules/statistics/fit/fit_summary.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/event_printer.h"

namespace parley {

// `target` is a run folder, a file as for ReadFitFile, a queue folder or
// HOST:PORT, and `run` selects one of several runs. Returns NotFound, with the
// reason, if the run has no fit. Other errors are as for FetchReportPage.
absl::StatusOr<AnsweredFit> FindFit(const AdminTarget& target,
                                    const std::string& run);

// The flags --level, --csv and --json.
struct FitOutput {
  // This object must outlive `flags`.
  void AddTo(Flags& flags);
  // Returns InvalidArgument if the flags are invalid.
  absl::Status Check() const;

  double level = kUsualLevel;
  bool csv = false;
  bool json = false;
  std::optional<EventPrinter> events;  // It gets the result's warnings.
  v1::StudyPlan plan;                  // That of --study, if any.
};

// Prints the summary to standard output, and the notes on a CSV table to
// standard error. `output` must have passed its Check.
void PrintFit(const AnsweredFit& fit, const FitOutput& output,
              const Json& cross_validation = {});

// The same for a run with any other model. Fails as FetchReportPage does.
absl::Status PrintTrainedModel(const RunPlace& place, const FitOutput& output,
                               const Json& cross_validation);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_FIT_OUTPUT_H_
