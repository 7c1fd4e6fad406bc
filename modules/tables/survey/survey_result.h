// Completes a run's configuration from what its clients have reported.
#ifndef PARLEY_MODULES_TABLES_SURVEY_SURVEY_RESULT_H_
#define PARLEY_MODULES_TABLES_SURVEY_SURVEY_RESULT_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/warning.h"
#include "modules/tables/survey/questionnaire.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

struct ClientSummary {
  std::string client;
  v1::DataSummary summary;
};

// Returns how a column is to be prepared, or nothing if it is not a feature.
std::optional<v1::PrepareColumn> WayOf(const v1::Prepare& prepare,
                                       const std::string& column);

// Returns the questions of a run with `privacy`, whose summaries have only
// names. Returns InvalidArgument, naming the clients, if those conflict.
absl::StatusOr<std::unique_ptr<Questionnaire>> MakeQuestionnaire(
    const std::vector<ClientSummary>& clients, const v1::RunConfig& config);

struct SurveyNotes {
  Warnings warnings = {};
  std::map<std::string, std::string> dropped = {};  // The reasons, by column.
};

// Combines the summaries, in any order, into *config and returns warnings for
// the user. Statistics and labels come from `answered` if it is not null.
// Returns InvalidArgument, naming the clients if it can, if they conflict.
absl::StatusOr<SurveyNotes> ApplySurvey(
    std::vector<ClientSummary> clients, v1::RunConfig* config,
    const Questionnaire* answered = nullptr);

// The part of ApplySurvey that sets data.columns and data.prepare.prepared.
absl::StatusOr<SurveyNotes> StateColumns(
    const std::vector<ClientSummary>& clients, v1::RunConfig* config,
    const Questionnaire* answered);

// Returns a client's numeric labels as its file writes them.
std::vector<std::string> WrittenLabels(const v1::DataSummary& summary);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_SURVEY_RESULT_H_
