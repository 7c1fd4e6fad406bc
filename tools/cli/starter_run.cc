#include "tools/cli/starter_run.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <set>
#include <system_error>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/shell_word.h"
#include "common/config/facts.h"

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
  if (csv.skip_missing) text += " skip_missing: true";
  if (csv.dates == DateOrder::kDay) text += " dates: DAY_FIRST";
  if (csv.dates == DateOrder::kMonth) text += " dates: MONTH_FIRST";
  return text;
}

std::string ClassifierFor(absl::Span<const DataProfile> profiles) {
  std::set<std::string> labels;
  for (const DataProfile& profile : profiles) {
    for (const v1::TextCount& label : profile.labels) {
      labels.insert(label.text());
    }
  }
  return labels.size() <= 2 ? "logistic" : "softmax";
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

}  // namespace

std::string RunFileFor(absl::Span<const DataProfile> profiles) {
  const CsvOptions& first = profiles[0].source;
  const bool clients =
      profiles.size() > 1 || !first.renamed.empty() || !first.replaced.empty();
  const bool real =
      std::any_of(profiles.begin(), profiles.end(),
                  [](const DataProfile& profile) { return profile.real; });
  std::string text = "\n";
  if (clients) {
    absl::StrAppend(
        &text,
        "# Start one client per file, on the machine that has the file:\n");
    for (const DataProfile& profile : profiles) {
      absl::StrAppend(&text, "#   parley-client --server HOST:PORT --data ",
                      ShellWord(absl::Utf8SafeCEscape(profile.word)), "\n");
    }
    absl::StrAppend(&text, "\n");
  }
  absl::StrAppend(&text, "model { ",
                  real ? "linear_regression" : ClassifierFor(profiles),
                  " {} }\ndata {\n");
  if (!clients) {
    absl::StrAppend(&text, "  train { csv { ", CsvFields(first), " } }\n",
                    "  partition { parts: 4 }\n");
  }
  absl::StrAppend(
      &text,
      "  prepare { auto {} }  # scales numbers, one-hot encodes text\n"
      "  held_out: 0.2\n}\n");
  if (clients) {
    absl::StrAppend(&text, "cohort { min: ", profiles.size(), " }\n");
  }
  absl::StrAppend(&text,
                  real ? LeastSquaresSettings(profiles)
                       : "local { sgd { epochs: 1 } step_size { initial: 0.1 } "
                         "}\nstop { rounds: 20 }\n");
  return text;
}

}  // namespace parley
