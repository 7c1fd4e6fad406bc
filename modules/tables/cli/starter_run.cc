#include "modules/tables/cli/starter_run.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/setup/sources.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/cli/starter_plan.h"

namespace parley {
namespace {

std::string StringLiteral(const std::string& text) {
  return absl::StrCat("\"", absl::Utf8SafeCEscape(text), "\"");
}

// The fields of a Csv message.
std::string CsvFields(const CsvOptions& csv) {
  std::error_code error;
  const std::string path = std::filesystem::absolute(csv.path, error);
  std::string text =
      absl::StrCat("path: ", StringLiteral(error ? csv.path : path),
                   " target: ", StringLiteral(csv.target));
  if (!csv.table.empty()) text += " table: " + StringLiteral(csv.table);
  if (csv.header_row > 0)
    absl::StrAppend(&text, " header_row: ", csv.header_row);
  for (const std::string& column : csv.ignore) {
    absl::StrAppend(&text, " ignore: ", StringLiteral(column));
  }
  for (const auto separator :
       {v1::Csv::COMMA, v1::Csv::SEMICOLON, v1::Csv::TAB, v1::Csv::PIPE}) {
    if (csv.separator != SeparatorOf(separator)) continue;
    absl::StrAppend(&text, " separator: ", v1::Csv::Separator_Name(separator));
  }
  if (csv.decimal_comma) {
    text +=
        *csv.decimal_comma ? " decimal_comma: true" : " decimal_comma: false";
  }
  if (csv.header) text += *csv.header ? " header: true" : " header: false";
  if (!csv.encoding.empty())
    text += " encoding: " + StringLiteral(csv.encoding);
  if (csv.totals) text += *csv.totals ? " totals: true" : " totals: false";
  for (const std::string& column : csv.confirmed)
    text += " confirm: " + StringLiteral(column);
  if (csv.skip_missing) text += " skip_missing: true";
  if (csv.dates == DateOrder::kDay) text += " dates: DAY_FIRST";
  if (csv.dates == DateOrder::kMonth) text += " dates: MONTH_FIRST";
  return text;
}

std::string CommentLine(const std::string& text) {
  return absl::StrCat("# ", VisibleText(text), "\n");
}

bool NameHasWord(const std::string& name, absl::Span<const char* const> words) {
  for (const absl::string_view part :
       absl::StrSplit(name, absl::ByAnyChar(" _.-()"))) {
    for (const char* word : words) {
      if (absl::EqualsIgnoreCase(part, word)) return true;
    }
  }
  return false;
}

// Returns the way to `cox` if the table seems to have times and events.
std::string SurvivalHint(const StarterPlan& plan) {
  const auto is_time = [](const std::string& name) {
    return name == "T" ||
           NameHasWord(name, {"time", "futime", "days", "weeks", "months",
                              "survival", "followup", "follow", "duration"});
  };
  const DataProfile& file = plan.files[0];
  const bool has_events = plan.kind == StarterPlan::Kind::kLogistic;
  for (const v1::ColumnSummary& column : file.columns) {
    const bool pair = column.text_size() == 2 && column.other_texts() == 0;
    const bool times = has_events && is_time(column.name()) &&
                       column.has_sum() && column.low() >= 0 && !pair;
    const bool events =
        file.real && is_time(file.source.target) && pair &&
        (column.name() == "E" ||
         NameHasWord(column.name(), {"event", "status", "death", "dead", "died",
                                     "relapse", "censored"}));
    if (!times && !events) continue;
    return CommentLine(
               "This looks like survival data. For hazard ratios, take as "
               "the") +
           CommentLine(absl::StrCat(
               "target the column ", times ? file.source.target : column.name(),
               " (1: event, 0: censored), `local { newton {} }` and")) +
           CommentLine(absl::StrCat(
               "  model { cox { time: ",
               StringLiteral(times ? column.name() : file.source.target),
               " } }"));
  }
  return "";
}

int64_t RowsOfAll(const StarterPlan& plan) {
  int64_t rows = 0;
  for (const DataProfile& file : plan.files) rows += file.rows;
  return rows;
}

std::string ModelSettings(const StarterPlan& plan) {
  switch (plan.kind) {
    case StarterPlan::Kind::kLinear:
      return "model { linear_regression {} }\n";
    case StarterPlan::Kind::kPoisson:
      return "# The target looks like a count. If it is not, use "
             "linear_regression.\nmodel { poisson {} }\n";
    case StarterPlan::Kind::kSoftmax:
      return "model { softmax {} }\n";
    case StarterPlan::Kind::kLogistic:
      break;
  }
  double a = 0, b = 0;
  const bool numbers =
      ReadNumber(plan.classes[0], Decimal::kPoint, a) == nullptr &&
      ReadNumber(plan.classes[1], Decimal::kPoint, b) == nullptr;
  const size_t last = (numbers ? a < b : plan.classes[0] < plan.classes[1]);
  return CommentLine(absl::StrCat("The positive class is ", plan.classes[last],
                                  ". For the other, add positive_class: ",
                                  StringLiteral(plan.classes[1 - last]),
                                  " to `model`.")) +
         "model { logistic {} }\n";
}

std::string DataSettings(const StarterPlan& plan, bool clients) {
  const int64_t rows =
      std::ranges::min_element(plan.files, {}, &DataProfile::rows)->rows;
  std::string text = "data {\n";
  if (!clients) {
    CsvOptions csv = plan.files[0].source;
    csv.ignore.insert(csv.ignore.end(), plan.left_out.begin(),
                      plan.left_out.end());
    absl::StrAppend(
        &text, "  train { csv { ", CsvFields(csv), " } }\n",
        "  partition { parts: ", std::clamp<int64_t>(rows / 5, 1, 4), " }\n");
  } else if (plan.lists_columns) {
    const auto add = [](std::string* out, const std::string& name) {
      *out += StringLiteral(name);
    };
    absl::StrAppend(&text, "  columns: [",
                    absl::StrJoin(plan.columns, ", ", add), "]\n");
  }
  text += "  prepare { auto {}";
  if (plan.few_rows) text += " min_rows: 1";
  for (const std::string& name : plan.as_text) {
    absl::StrAppend(&text, " column { name: ", StringLiteral(name),
                    " text {} }");
  }
  text += " }  # scales numbers, one-hot encodes text\n";
  text +=
      "  # held_out: 0.2  # evaluates on these rows instead of fitting them\n";
  return text + "}\n";
}

std::string LocalSettings(const StarterPlan& plan) {
  const bool linear = plan.kind == StarterPlan::Kind::kLinear;
  switch (plan.method) {
    case StarterPlan::Method::kExact:
      return "# An exact fit; `parley summary` prints its coefficients.\n"
             "local { newton {} }\n";
    case StarterPlan::Method::kRidge:
      return absl::StrCat(
          "# Some columns are collinear",
          linear ? "" : " or separate the targets",
          ", so the fit has a penalty.\n"
          "# The model can predict, but has no estimates for those columns.\n"
          "local { newton { ridge: ",
          linear ? "1e-5" : "0.001", " } }\n");
    case StarterPlan::Method::kLbfgs:
      break;
  }
  return absl::StrCat(
      "# It trains to the optimum, with scikit-learn's default penalty.\n"
      "local { lbfgs { ridge: ",
      RidgeFor(RowsOfAll(plan)), " } }\n");
}

}  // namespace

absl::StatusOr<std::string> RunFileFor(std::vector<DataProfile> profiles) {
  PARLEY_ASSIGN_OR_RETURN(const StarterPlan plan,
                          PlanStarter(std::move(profiles)));
  const CsvOptions& first = plan.files[0].source;
  // A run file's data.train lacks these options.
  const bool clients = plan.files.size() > 1 || !first.renamed.empty() ||
                       !first.replaced.empty() || !first.scaled.empty() ||
                       !first.types.empty() || !first.use.empty() ||
                       first.only_empty_is_missing == true;
  std::string text;
  for (const std::string& note : plan.notes) text += CommentLine(note);
  text += "\n";
  if (clients) {
    text +=
        "# `parley run` starts one client for each of these files. At real "
        "sites, each\n# gives its own to --data.\n";
    for (const DataProfile& file : plan.files) {
      CsvOptions csv = file.source;
      std::error_code error;
      const std::string path = std::filesystem::absolute(csv.path, error);
      if (!error) csv.path = path;
      absl::StrAppend(&text, "site_files: ", StringLiteral(CsvArgumentOf(csv)),
                      "\n");
    }
    text += "\n";
  }
  absl::StrAppend(
      &text, SurvivalHint(plan),
      "# To predict, `parley run FILE... --target COLUMN` finds the "
      "best model.\n",
      ModelSettings(plan), DataSettings(plan, clients));
  if (clients) {
    absl::StrAppend(&text, "cohort { min: ", plan.files.size(), " }\n");
  }
  return text + LocalSettings(plan);
}

}  // namespace parley
