// The files that tell people how a run ended.
#ifndef PARLEY_SERVER_RUN_RUN_FILES_H_
#define PARLEY_SERVER_RUN_RUN_FILES_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/warning.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/journal.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Is part of the status of a resumed gossip run that has ended without a new
// model.
inline constexpr char kEarlierModelNote[] =
    "; the saved model is from before the run was resumed";

// Sets RunStatus.study if the run belongs to a study.
void SetStudy(const v1::RunConfig& config, v1::RunStatus* status);

// status.json: how the run ended.
std::string StatusJson(const v1::RunStatus& status);
// What StatusJson wrote. InvalidArgument where it is something else.
absl::StatusOr<v1::RunStatus> ReadStatusJson(const std::string& text);
// Returns when StatusJson wrote `text`, in milliseconds since 1970, or 0 if the
// text does not say.
int64_t EndTimeInStatusJson(const std::string& text);

// report.html and provenance.json, from the folder's other files. Any code of
// the file system; InvalidArgument: metrics.jsonl is damaged. Copies the
// report's warnings into `status`.
absl::Status WriteReport(const v1::RunConfig& config, v1::RunStatus& status,
                         const std::string& folder);

// Returns the ended run's public warnings as its models carry them, which is as
// JSON, or an empty string if there are none.
std::string ModelWarnings(const v1::RunConfig& config,
                          const v1::RunStatus& status);

// Adds the ended run's public warnings to the metadata of its models. If its
// last model is untrained or has diverged, that is noted too, so that readers
// refuse it.
absl::Status AnnotateModels(const v1::RunConfig& config,
                            const v1::RunStatus& status,
                            const std::string& folder);

// Both, where a coordinator died between the journal's last word and them.
// `submitted_by` as RunStatus has it. Errors as WriteReport.
absl::Status WriteEnd(const v1::RunConfig& config, const v1::RunEnded& ended,
                      const std::string& folder,
                      const std::string& submitted_by);

// Returns the report of a run with kNoReportTag, or NotFound if the run has no
// such tag or has not ended.
absl::StatusOr<std::string> MakeUnstoredReport(const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_RUN_FILES_H_
