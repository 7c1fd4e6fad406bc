#include "modules/statistics/cli/choice_outcome.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/data/csv/codes.h"
#include "modules/governance/rules/model_choice.h"
#include "modules/statistics/cli/description_output.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/cli/starter_plan.h"
#include "modules/tables/csv/person_columns.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/outcome_kind.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

using OutcomeKind = ChoiceOutcome::Kind;

// Both models would then follow that value, and predict the others badly. Real
// sites leave such a row out.
absl::Status CheckNoValueDominates(const std::vector<DataProfile>& files) {
  double rows = 0, sum = 0, squares = 0;
  for (const DataProfile& file : files) {
    rows += static_cast<double>(file.rows);
    sum += static_cast<double>(file.rows) * file.mean;
  }
  const double mean = sum / rows;
  for (const DataProfile& file : files) {
    squares += static_cast<double>(file.rows) *
               (file.variance + std::pow(file.mean - mean, 2));
  }
  for (const DataProfile& file : files) {
    const std::string& target = file.source.target;
    const double extreme =
        file.high - mean > mean - file.low ? file.high : file.low;
    if (std::pow(extreme - mean, 2) <= 0.9 * squares ||
        IsConfirmed(file.source.confirmed, target))
      continue;
    return absl::FailedPreconditionError(
        absl::StrCat(file.source.path, ": the value ", UsualDigits(extreme),
                     " has over 90 % of the variance of ", target,
                     " in all files, so a model would follow this one row; "
                     "correct it, or leave it out with csv:FILE,replace=",
                     target, ":", UsualDigits(extreme),
                     "=NA; if it is right, add confirm=", target));
  }
  return absl::OkStatus();
}

bool HasWholeRange(const DataProfile& file, const std::string& name) {
  return std::ranges::any_of(file.columns, [&](const v1::ColumnSummary& one) {
    return one.name() == name && one.texts() == 0 &&
           one.low() == std::floor(one.low()) &&
           one.high() == std::floor(one.high());
  });
}

absl::StatusOr<ChoiceOutcome> ProfileFiles(const AnalysisSites& sites,
                                           v1::Data& data) {
  ChoiceOutcome outcome;
  std::vector<DataProfile> profiles;
  std::set<std::string> identifiers;
  size_t grouped_files = 0;
  PARLEY_ASSIGN_OR_RETURN(const auto files,
                          ReadSiteFiles(sites.files(), data.outcome()));
  for (auto [site, csv] : files) {
    csv.target = data.outcome();
    PARLEY_ASSIGN_OR_RETURN(profiles.emplace_back(), ProfileCsv(csv));
    outcome.rows += profiles.back().rows;
    PARLEY_ASSIGN_OR_RETURN(const CsvLayout layout, FindCsvLayout(csv));
    const PersonColumn persons = FindPersonColumn(csv, layout);
    outcome.rows_per_person =
        std::max(outcome.rows_per_person, persons.rows_per_person);
    grouped_files += persons.index || persons.has_copies;
    if (persons.has_copies) outcome.grouping = "equal rows";
    if (!persons.index) continue;
    const std::string& name = layout.names[*persons.index];
    outcome.grouping = "rows with the same " + name;
    if (persons.is_identifier) {
      identifiers.insert(name);
    } else if (!persons.is_trait && HasWholeRange(profiles.back(), name)) {
      outcome.doubtful.insert(name);
    }
  }
  if (grouped_files > 0 && grouped_files < files.size()) {
    absl::StrAppend(&outcome.grouping, " in ", grouped_files, " of the ",
                    files.size(), " files");
  }
  PARLEY_ASSIGN_OR_RETURN(StarterPlan plan, PlanColumns(std::move(profiles)));
  if (plan.kind == StarterPlan::Kind::kLogistic)
    outcome.kind = OutcomeKind::kTwoClasses;
  if (plan.kind == StarterPlan::Kind::kSoftmax)
    outcome.kind = OutcomeKind::kClasses;
  // The profiles have the rows that a filter removes too.
  if (outcome.kind == OutcomeKind::kNumbers && data.where().empty())
    PARLEY_RETURN_IF_ERROR(CheckNoValueDominates(plan.files));
  if (!data.columns().empty()) return outcome;

  for (const std::string& note : plan.notes) {
    sites.events().Warn(PrivateWarning(kColumnDropped, "",
                                       absl::StripPrefix(note, "warning: ")));
  }
  // An identifier may follow the outcome, but predicts nothing about new rows.
  for (const std::string& name : plan.columns) {
    if (IsNameOfIdentifier(name) || identifiers.contains(name)) {
      sites.events().Warn(PrivateWarning(kColumnDropped, name, "column ", name,
                                         " is left out: it is an identifier"));
      continue;
    }
    data.add_columns(name);
    if (std::ranges::count(plan.as_text, name) == 0) continue;
    v1::PrepareColumn& column = *data.mutable_prepare()->add_column();
    column.set_name(name);
    column.mutable_text();
  }
  for (const v1::DerivedColumn& column : data.derive()) {
    if (std::ranges::count(data.columns(), column.name()) == 0)
      data.add_columns(column.name());
  }
  if (!data.columns().empty()) return outcome;
  return absl::InvalidArgumentError(
      "no column can be a feature: all are identifiers");
}

// What all sites together have of the outcome.
struct OutcomeCell {
  int64_t rows;
  Json cell;
  std::set<std::string> kinds;  // The subjects of kOutcomeKind.
};

absl::StatusOr<OutcomeCell> DescribeOutcome(const AnalysisSites& sites,
                                            const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                          sites.Names(config));
  PARLEY_ASSIGN_OR_RETURN(const RunPlace place,
                          sites.RunAt(names, OutcomeRunOf(config)));
  PARLEY_ASSIGN_OR_RETURN(const Json description, FetchDescription(place));
  std::set<std::string> kinds;
  const Json& provenance = MemberOrNull(description, "provenance");
  for (const Json& warning : MemberOrNull(provenance, "warnings").items()) {
    if (warning.TextOf("code") == kOutcomeKind)
      kinds.insert(warning.TextOf("subject"));
  }
  const auto& strata = MemberOrNull(description, "strata").items();
  for (const Json& variable : MemberOrNull(description, "variables").items()) {
    const auto& cells = MemberOrNull(variable, "cells").items();
    if (variable.TextOf("name") != config.data().outcome() || cells.empty() ||
        strata.empty())
      continue;
    return OutcomeCell{MemberOrNull(strata[0], "rows").AsInt64().value_or(0),
                       cells[0], kinds};
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "the sites have not described the outcome ", config.data().outcome()));
}

// Returns whether the rows become much fewer as the values rise, as a count's
// do. `rows` has those of each value.
bool HasTail(const std::map<double, int64_t>& rows) {
  constexpr size_t kFewestValues = 8;
  int64_t lower = 0, upper = 0;
  size_t place = 0;
  for (const auto& [value, count] : rows)
    (place++ < rows.size() / 2 ? lower : upper) += count;
  return rows.size() >= kFewestValues && lower > 3 * upper;
}

// Sites withhold rare values, so the listed codes need only cover most rows. If
// they do not, the sites' word decides.
bool AreClasses(const std::vector<Json>& levels, const OutcomeCell& found) {
  const int64_t rows = found.rows;
  bool are_whole = true;
  int64_t covered = 0;
  std::map<double, int64_t> by_value;
  for (const Json& level : levels) {
    double number = 0;
    if (!absl::SimpleAtod(level.TextOf("name"), &number)) return true;
    are_whole &= number == std::floor(number);
    by_value[number] = MemberOrNull(level, "count").AsInt64().value_or(0);
    covered += by_value[number];
  }
  if (covered < rows && HasTail(by_value)) return false;
  if (!are_whole || levels.size() > kMostClasses) return false;
  if (levels.size() >= 2 && 5 * covered >= 4 * rows) return true;
  return !found.kinds.empty() && !found.kinds.contains(kOutcomeIsQuantity);
}

absl::StatusOr<ChoiceOutcome> AskForOutcome(const AnalysisSites& sites,
                                            const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const OutcomeCell found,
                          DescribeOutcome(sites, config));
  ChoiceOutcome outcome = {.rows = found.rows};
  const std::vector<Json>& levels = MemberOrNull(found.cell, "levels").items();
  if (!AreClasses(levels, found)) return outcome;
  const bool are_two = found.kinds == std::set<std::string>{kOutcomeIsFlag} ||
                       (levels.size() == 2 &&
                        MemberOrNull(found.cell, "withheld").AsInt64() == 0);
  outcome.kind = are_two ? OutcomeKind::kTwoClasses : OutcomeKind::kClasses;
  double number = 0;
  outcome.may_be_quantity =
      !are_two &&
      (levels.empty() || absl::SimpleAtod(levels[0].TextOf("name"), &number));
  return outcome;
}

}  // namespace

absl::StatusOr<ChoiceOutcome> FindOutcome(const AnalysisSites& sites,
                                          const std::string& family,
                                          v1::RunConfig& config) {
  v1::Data& data = *config.mutable_data();
  const bool is_derived = std::ranges::count(data.derive(), data.outcome(),
                                             &v1::DerivedColumn::name) > 0;
  if (is_derived && data.columns().empty()) {
    return absl::InvalidArgumentError(
        "the columns from which the target is derived would predict it; list "
        "the others, as in --set 'data.columns=[\"age\", \"sex\"]'");
  }
  PARLEY_ASSIGN_OR_RETURN(ChoiceOutcome outcome,
                          sites.are_files() && !is_derived
                              ? ProfileFiles(sites, data)
                              : AskForOutcome(sites, config));
  if (!family.empty()) outcome.may_be_quantity = false;
  if (family == "gaussian") outcome.kind = OutcomeKind::kNumbers;
  if (family == "binomial" && outcome.kind == OutcomeKind::kNumbers)
    outcome.kind = OutcomeKind::kClasses;
  return outcome;
}

}  // namespace parley
