// What a run finds out about the data of its clients before it begins: how
// columns are prepared, and the size of the model where the run file leaves it
// open.
#ifndef PARLEY_COMMON_CONFIG_SURVEY_H_
#define PARLEY_COMMON_CONFIG_SURVEY_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// Whether clients have to be asked: they bring their own data, and `config`,
// filled and checked, says too little of it.
bool NeedsSurvey(const v1::RunConfig& config);
// Whether clients bring their own data to a run that knows the size of its
// model but not the names of its columns. The coordinator then surveys the
// names alone. `config` has its facts stated.
bool ComparesColumns(const v1::RunConfig& config);
// The columns that a run has to read of a CSV file; empty means all of them.
std::vector<std::string> ColumnsToRead(const v1::Data& data);
// How many clients a run with a survey begins with.
int SurveyedClients(const v1::RunConfig& config);

// A client's answer about its own data, `spec` as in own_data_form.h: about its
// training rows alone. InvalidArgument: the data does not go with the run, or
// there is too much to tell; others as LoadOwn.
absl::StatusOr<v1::DataSummary> SummarizeOwn(const std::string& spec,
                                             const v1::RunConfig& config);

struct ClientSummary {
  std::string client;
  v1::DataSummary summary;
};

// States in *config what all answers together say, and returns what people
// should know of it. The order of the answers does not matter. InvalidArgument:
// they do not go together, with the clients' names.
absl::StatusOr<std::vector<std::string>> ApplySurvey(
    std::vector<ClientSummary> clients, v1::RunConfig* config);

// The same of data.train, of whose columns the parts' training rows decide.
absl::StatusOr<std::vector<std::string>> PrepareTrain(v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_SURVEY_H_
