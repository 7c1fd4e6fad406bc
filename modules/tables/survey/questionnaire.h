// The questions that a run with `privacy` asks after the column names. Only the
// sum of the clients' answers is used.
#ifndef PARLEY_MODULES_TABLES_SURVEY_QUESTIONNAIRE_H_
#define PARLEY_MODULES_TABLES_SURVEY_QUESTIONNAIRE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/warning.h"
#include "common/config/survey_needs.h"
#include "common/privacy/tally.h"
#include "modules/tables/prepare/fit.h"
#include "modules/tables/survey/magnitudes.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

// Each question depends only on the run's settings, the column names and the
// earlier sums, so a resumed coordinator asks the same. Thread-compatible.
class Questionnaire {
 public:
  virtual ~Questionnaire() = default;

  // Returns the open question, or nothing once all are answered.
  virtual std::optional<v1::SurveyQuestion> Question() const = 0;
  // Takes the sum of that many clients' answers to the open question. Returns
  // InvalidArgument if it is malformed or the survey cannot continue.
  virtual absl::Status Take(const Tally& sum, int32_t clients) = 0;

  // The methods below require that all questions are answered.

  // As FitColumn, for a column that is not declared.
  virtual absl::StatusOr<FittedColumn> Fit(
      const v1::PrepareColumn& column) const = 0;
  // Returns the labels of all clients, or null if they were not asked for.
  virtual const v1::DataSummary* Labels() const = 0;
  // Returns the order that the clients' files declare for those labels.
  virtual DeclaredOrder LabelOrder() const { return {}; }
  // Returns the sum of the clients' flows, or null if it was not asked for.
  virtual const v1::RowFlow* Flow() const { return nullptr; }
  // Returns the signs of bad data in the sums. `outcome` is the name of a
  // numeric outcome or of its time, or else empty.
  virtual Warnings Doubts(const std::string& /*outcome*/) const { return {}; }
  // Adds any other results to `config`, and returns warnings about them.
  virtual Warnings Complete(v1::RunConfig&) const { return {}; }

  // Returns the sites' magnitudes, if the answers have them.
  virtual Magnitudes SummedMagnitudes() const { return {}; }
};

// The largest answer for so many columns takes 3.6 MB.
inline constexpr int kMaxSurveyedColumns = 6000;

inline absl::Status MalformedSurveySum() {
  return absl::InvalidArgumentError(
      "protocol error (a bug or a Parley version mismatch): the sum of the "
      "clients' answers to the survey is malformed");
}

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_QUESTIONNAIRE_H_
