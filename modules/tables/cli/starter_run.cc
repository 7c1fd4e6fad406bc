#include "modules/tables/cli/starter_run.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/shell_word.h"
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

// One full-batch step a round, averaged by rows, is gradient descent on the
// pooled rows, however the sites differ. With the server's momentum it is the
// heavy-ball method. From zeros, every iterate is proportional to the target,
// so its unit does not matter.
//
// Along an eigenvector of the Hessian with eigenvalue λ, the error follows
// e' = (1 + β − ηλ)·e − β·e_before. With β = (1 − s)², both roots have the
// modulus 1 − s for all s² <= ηλ <= (2 − s)².
std::string LeastSquaresSettings(absl::Span<const DataProfile> profiles) {
  constexpr double kMostRounds = 2000;
  // Features that are more collinear than this converge only in part.
  constexpr double kSmallestEigenvalue = 0.005;
  double offset = 1;  // the target's mean, in standard deviations
  double rows = 0;
  bool has_text = false;
  for (const DataProfile& profile : profiles) {
    if (profile.deviation > 0) {
      offset = std::max(offset, std::fabs(profile.mean) / profile.deviation);
    }
    rows += static_cast<double>(profile.rows);
    for (const v1::ColumnSummary& column : profile.columns) {
      has_text = has_text || column.texts() > 0;
    }
  }
  // Each prepared column and the bias add 1 at most to the Hessian's trace,
  // which bounds λ.
  const double step = 1.5 / static_cast<double>(profiles[0].columns.size() + 1);
  double smallest = kSmallestEigenvalue;
  if (has_text) {
    // A category with the share λ of the rows adds up to λ·mean² to the error.
    smallest = std::min(smallest, std::max(0.01 / offset / offset, 0.5 / rows));
  }
  const double decay = std::log(offset) + 7;  // the error is to fall by e^decay
  const double rate = std::max(std::sqrt(step * smallest), decay / kMostRounds);
  return absl::StrFormat(
      "# Gradient descent with momentum, towards the least-squares fit.\n"
      "precision: FLOAT64\n"
      "start { zeros {} }\n"
      "local { gd { steps: 1 } step_size { initial: %.3g } }\n"
      "aggregation { momentum { momentum: %.4f } }\n"
      "evaluation { every: 10 }\n"
      "stop { rounds: %.0f }\n",
      step, (1 - rate) * (1 - rate), 10 * std::round(decay / rate / 10));
}

std::string CommentLine(const std::string& text) {
  return absl::StrCat("# ", VisibleText(text), "\n");
}

// Quotes a word for a shell, on one line.
std::string PastableWord(const std::string& word) {
  return VisibleText(word) == word
             ? ShellWord(word)
             : absl::StrCat("$'", absl::CEscape(word), "'");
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

// Trees seldom beat a linear model on a small table.
std::string TreesHint(const StarterPlan& plan) {
  constexpr int64_t kFewRows = 1000;
  int64_t rows = 0;
  for (const DataProfile& file : plan.files) rows += file.rows;
  if (rows < kFewRows) return "";
  return absl::StrCat(
      "# With this many rows, boosted trees often predict better. To try "
      "them,\n"
      "# keep only `data` and any `cohort` below, and add\n"
      "#   model { trees {",
      plan.files[0].real ? " loss: SQUARED " : "",
      "} } stop { rounds: 100 }\n");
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
  if (plan.method != StarterPlan::Method::kGradient) {
    text +=
        "  # held_out: 0.2  # evaluates on these rows instead of fitting "
        "them\n";
  } else if (rows >= 10) {
    text += "  held_out: 0.2\n";
  }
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
    case StarterPlan::Method::kGradient:
      break;
  }
  return linear ? LeastSquaresSettings(plan.files)
                : "local { sgd { epochs: 1 } step_size { initial: 0.1 } }\n"
                  "stop { rounds: 20 }\n";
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
    text += "# Start one client per file, on the machine that has the file:\n";
    for (size_t i = 0; i < plan.files.size(); ++i) {
      absl::StrAppend(
          &text, "#   parley-client --server HOST:PORT --name site-", i + 1,
          " --data ", PastableWord(CsvArgumentOf(plan.files[i].source)), "\n");
    }
    text += "\n";
  }
  absl::StrAppend(&text, SurvivalHint(plan), TreesHint(plan),
                  ModelSettings(plan), DataSettings(plan, clients));
  if (clients) {
    absl::StrAppend(&text, "cohort { min: ", plan.files.size(), " }\n");
  }
  return text + LocalSettings(plan);
}

}  // namespace parley
