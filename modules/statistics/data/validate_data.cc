#include "modules/statistics/data/validate_data.h"

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/setup/positive_class.h"
#include "modules/statistics/fit/fit_declaration.h"
#include "modules/statistics/validation/validation_site.h"
#include "modules/statistics/validation/validator.h"

namespace parley {
namespace {

absl::StatusOr<double> NumberToValidate(const SiteColumn& column, int64_t row,
                                        const char* role, double low,
                                        double high, const char* advice = "") {
  const std::string* const text = column.text(row);
  double x = column.number(row);
  if (const auto truth = SqlTruthOf(text == nullptr ? "" : *text))
    x = *truth ? 1 : 0;
  if (x >= low && x <= high && !column.has_dates()) return x;
  return absl::InvalidArgumentError(absl::StrCat(
      "a row's ", role, " is ",
      column.has_dates() ? "a date"
                         : QuoteValue(text == nullptr ? absl::StrCat(x)
                                                      : Printable(*text, 40)),
      ", but must be a number from ", low, " to ", high, advice));
}

absl::StatusOr<bool> IsEventLabel(const v1::Validation& settings,
                                  const std::string& label) {
  std::vector<std::string> classes = {"0", "-1", "1"};
  if (!settings.classes().empty())
    classes.assign(settings.classes().begin(), settings.classes().end());
  if (const auto found = FindLabel(classes, label))
    return *found + 1 == classes.size();
  return absl::InvalidArgumentError(absl::StrCat(
      "a row's outcome is ", QuoteValue(Printable(label, 40)), ", but must be ",
      settings.classes().empty()
          ? "0 or 1; write a condition such as status == 2 as the outcome, or "
            "use --family gaussian for a quantity"
          : "one of the model's classes: " +
                Printable(absl::StrJoin(classes, ", ")) +
                "; recode such rows, or leave them out with --where"));
}

absl::StatusOr<v1::SiteValidation> ValidateAlone(const v1::Validation& settings,
                                                 const ValidationSite& site) {
  Validator validator(settings, /*min_rows=*/1);
  while (!validator.done()) {
    PARLEY_ASSIGN_OR_RETURN(const ValidationSums sums,
                            site.Answer(validator.question(), /*min_rows=*/1));
    PARLEY_RETURN_IF_ERROR(validator.Take(sums));
  }
  return validator.Measures();
}

absl::StatusOr<std::vector<PredictedRow>> PredictedRowsOf(
    const v1::Validation& settings, const SiteTable& table) {
  if (table.target_name.empty())
    return absl::InvalidArgumentError(
        "no outcome is named: give --target COLUMN, or set data.outcome");
  if (table.rows == 0)
    return absl::InvalidArgumentError(
        "no row has both a prediction and an outcome");
  constexpr double kLargest = 1e30;
  const SiteColumn::Levels labels =
      settings.numeric() ? SiteColumn::Levels() : table.target.ToLevels();
  std::vector<double> events;
  for (const std::string& label : labels.names) {
    PARLEY_ASSIGN_OR_RETURN(const bool event, IsEventLabel(settings, label));
    events.push_back(event ? 1 : 0);
  }
  const SiteColumn& predictions = table.columns.at(settings.prediction());
  std::vector<PredictedRow> rows(table.rows);
  for (int64_t i = 0; i < table.rows; ++i) {
    PARLEY_ASSIGN_OR_RETURN(
        rows[i].prediction,
        PredictsRisks(settings)
            ? NumberToValidate(
                  predictions, i, "predicted risk", 0, 1,
                  "; put a linear predictor or a score into plogis()")
            : NumberToValidate(predictions, i, "prediction", -kLargest,
                               kLargest));
    if (settings.numeric() || labels.of_row[i] < 0) {
      PARLEY_ASSIGN_OR_RETURN(
          rows[i].outcome,
          NumberToValidate(table.target, i, "outcome", -kLargest, kLargest));
    } else {
      rows[i].outcome = events[labels.of_row[i]];
    }
    if (settings.time().empty()) continue;
    PARLEY_ASSIGN_OR_RETURN(
        rows[i].time, NumberToValidate(table.columns.at(settings.time()), i,
                                       "time", 0, kLargest));
  }
  return rows;
}

}  // namespace

absl::StatusOr<v1::UpdateReady> ValidateOwn(
    const SiteTable& table, const v1::RunConfig& config, DeclaredTable& run,
    const v1::ValidationQuestion& question) {
  const SiteThreshold& threshold = run.options().threshold;
  const v1::Validation& settings = config.describe().validation();
  const bool secure = config.privacy().has_secure_sum();
  const int64_t min_rows =
      ValidationGroupRows(config, threshold.min_rows, threshold.pools);
  using Declared = std::pair<ValidationSite, ValidationSite::Permits>;
  const auto make = [&]() -> absl::StatusOr<Declared> {
    PARLEY_ASSIGN_OR_RETURN(std::vector<PredictedRow> rows,
                            PredictedRowsOf(settings, table));
    if (table.rows < min_rows) {
      return absl::FailedPreconditionError(
          "this site has fewer than min_rows rows with a prediction and an "
          "outcome");
    }
    PARLEY_ASSIGN_OR_RETURN(ValidationSite site,
                            ValidationSite::Create(settings, std::move(rows)));
    if (run.options().complete) site.FixBlocks(threshold.min_rows);
    PARLEY_ASSIGN_OR_RETURN(const auto permits,
                            site.Declare(table.target_name, min_rows, run));
    return Declared(std::move(site), permits);
  };
  PARLEY_ASSIGN_OR_RETURN(const Declared* const declared,
                          run.Cached<Declared>("validation", make));
  const auto& [site, permits] = *declared;
  permits.bins.Covers(kValidationBins);
  permits.totals.Covers(kValidationReals);
  permits.totals.Covers(kValidationBlob);
  CoverDerivatives(permits.totals);

  v1::UpdateReady answer;
  answer.set_weight(1);
  if (question.step() == 0) {
    (*answer.mutable_blobs())[kValidationBlob] = table.target_name;
    if (run.options().complete && min_rows < threshold.min_rows) {
      permits.totals.Covers(kBlockRowsBlob);
      (*answer.mutable_blobs())[kBlockRowsBlob] =
          std::to_string(run.options().rule.min_persons);
    }
    return answer;
  }
  // Events are only counted, as in a survival curve.
  std::vector<std::string> summed = {settings.prediction()};
  if (settings.numeric()) summed.push_back(table.target_name);
  GroupSums groups(run, summed, {.least = min_rows, .merges_freely = true});
  if (!question.group_edges().empty()) groups.Require(FirstRows(table.rows));
  PARLEY_ASSIGN_OR_RETURN(ValidationSums sums,
                          site.Answer(question, min_rows, &groups));
  sums.totals[ValidationSums::kFilteredOut] =
      static_cast<double>(table.filtered_out);
  sums.totals[ValidationSums::kIncomplete] =
      static_cast<double>(table.incomplete);
  *answer.mutable_tally() = TallyValidation(sums).ToProto();
  if (question.step() == 1 && !secure) {
    PARLEY_ASSIGN_OR_RETURN(const v1::SiteValidation own,
                            ValidateAlone(settings, site));
    (*answer.mutable_blobs())[kValidationBlob] = own.SerializeAsString();
  }
  return answer;
}

}  // namespace parley
