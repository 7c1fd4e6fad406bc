#include "modules/tables/cli/data_profile.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/base/visible_text.h"
#include "common/config/ranges.h"
#include "common/measures/wide.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/outcome_kind.h"
#include "modules/tables/survey/table_summarizer.h"
#include "modules/tables/survey/table_warnings.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

constexpr size_t kFewTexts = 4;
constexpr size_t kLongestText = 40;

// At most kLongestText bytes of `text`, without splitting a UTF-8 character.
std::string BeginningOf(const std::string& text) {
  return std::string(Utf8Prefix(text, kLongestText));
}

// Says why a column that could be numbers or dates is text. `example` is its
// first text.
void DoubtTexts(const v1::ColumnSummary& column, const std::string& example,
                std::vector<std::string>& doubts) {
  if (TableCell::Read(example).date_kind() == DateKind::kShortYear) {
    doubts.push_back(
        absl::StrCat("column ", column.name(), " has dates such as ", example,
                     ", which count as text because they lack the century; "
                     "export them as 2026-12-23"));
  }
  int64_t numbers = column.numbers();
  // Among words, No is a word too.
  for (const v1::TextCount& value : column.text()) {
    if (TruthOf(value.text())) numbers -= value.rows();
  }
  if (column.texts() == 0 || numbers < column.texts()) return;
  doubts.push_back(
      absl::StrCat("column ", column.name(), " has ", numbers, " numbers and ",
                   column.texts(), " non-numeric values, such as ", example,
                   "; correct them, or if they are categories, declare the "
                   "column as text in the run file's data.prepare"));
}

void CountLabels(const SourceTargets& targets, DataProfile* profile) {
  std::map<double, int64_t> rows;
  for (const double label : targets.values) ++rows[label];
  const bool named = !targets.labels.empty();
  const bool whole = std::all_of(rows.begin(), rows.end(), [](const auto& row) {
    return row.first == std::floor(row.first);
  });
  profile->text_labels = named;
  profile->whole = whole && !named;
  profile->low = rows.begin()->first;
  profile->high = rows.rbegin()->first;
  profile->real = !named && (!whole || rows.size() > kMostClasses);
  const auto all = static_cast<double>(targets.values.size());
  for (const double y : targets.values) profile->mean += y / all;
  for (const double y : targets.values)
    profile->variance += (y - profile->mean) * (y - profile->mean) / all;
  if (profile->real) return;
  for (const auto& [label, count] : rows) {
    v1::TextCount& entry = profile->labels.emplace_back();
    entry.set_text(named ? targets.labels[static_cast<size_t>(label)]
                         : FormatNumber(label));
    entry.set_rows(count);
  }
  std::stable_sort(profile->labels.begin(), profile->labels.end(),
                   [](const v1::TextCount& a, const v1::TextCount& b) {
                     return a.rows() > b.rows();
                   });
}

// Shortens and escapes `text` so that it fits on one comment line.
std::string Shown(const std::string& text) {
  return absl::Utf8SafeCEscape(
      text.size() > kLongestText ? BeginningOf(text) + "..." : text);
}

template <typename Counts>
std::string TextsOf(const Counts& texts, int64_t all) {
  std::vector<std::string> shown;
  for (const v1::TextCount& text : texts) {
    if (shown.size() == kFewTexts) break;
    shown.push_back(absl::StrFormat(
        "%s (%.0f %%)", Shown(TextOf(text, true)),
        100.0 * static_cast<double>(text.rows()) / static_cast<double>(all)));
  }
  const size_t more = static_cast<size_t>(texts.size()) - shown.size();
  return absl::StrCat(absl::StrJoin(shown, ", "),
                      more > 0 ? absl::StrCat(", and ", more, " more") : "");
}

using ProfileRow = std::vector<std::string>;

ProfileRow ProfileRowOf(const v1::ColumnSummary& column, int64_t rows,
                        ColumnType type) {
  const std::string missing =
      column.missing() == 0
          ? "-"
          : absl::StrFormat("%.1f %%",
                            100.0 * static_cast<double>(column.missing()) /
                                static_cast<double>(rows));
  const int64_t there = column.numbers() + column.texts();
  if (type == ColumnType::kUnknown)
    return {Shown(column.name()), "empty", missing, ""};
  if (type == ColumnType::kText || type == ColumnType::kBoolean) {
    return {Shown(column.name()), NameOfColumnType(type), missing,
            TextsOf(column.text(), there)};
  }
  if (type == ColumnType::kDate) {
    return {Shown(column.name()), "dates", missing,
            absl::StrCat(TimestampText({std::floor(column.low())}), " to ",
                         TimestampText({std::floor(column.high())}))};
  }
  const auto sum = ExactSum::FromProto(column.sum());
  const double mean =
      sum.ok() ? sum->ToDouble() / static_cast<double>(there) : std::nan("");
  return {Shown(column.name()), "numbers", missing,
          absl::StrFormat("%g to %g, mean %.4g", column.low(), column.high(),
                          mean)};
}

}  // namespace

absl::StatusOr<DataProfile> ProfileCsv(CsvOptions source) {
  DataProfile profile;
  const bool has_target = !source.target.empty();
  source.without_target = !has_target;
  profile.source = source;
  // Rows without a target are no reason to stop.
  if (has_target) source.required = {source.target};
  if (profile.source.skip_missing) source.maker = NoFeatures();  // as a run
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(source));
  TableSummarizer table(rows.layout(), AutomaticPreparation(/*min_rows=*/1),
                        {});
  PARLEY_ASSIGN_OR_RETURN(
      SourceTargets targets,
      VisitCsvRows(source, rows, RowFilter(),
                   [&table](const TableRow& row) { table.Add(row); }));
  PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary, table.Finish());
  for (int i = 0; i < summary.column_size(); ++i) {
    const ColumnSummarizer& column = table.features()[i].summarizer;
    DoubtTexts(summary.column(i), BeginningOf(column.first_text()),
               targets.doubts);
    profile.columns.push_back(std::move(*summary.mutable_column(i)));
    profile.types.push_back(column.type());
  }
  profile.rows = summary.rows();
  if (!source.skip_missing) profile.lacking_targets = targets.counts.incomplete;
  if (has_target) CountLabels(targets, &profile);
  if (has_target && profile.whole && !profile.real) {
    // They may be the codes of classes, such as 0420 and 420.
    source.numerals = CsvOptions::Numerals::kClassNames;
    source.maker = NoFeatures();
    PARLEY_ASSIGN_OR_RETURN(const SourceTargets classes,
                            LoadCsvTargets(source));
    profile.labels.clear();
    CountLabels(classes, &profile);
  }
  profile.notes = std::move(targets.notes);
  for (const std::string& doubt : targets.doubts) {
    profile.notes.push_back("warning: " + doubt);
  }
  return profile;
}

std::string TableOf(const DataProfile& profile) {
  std::string text = absl::StrCat("# ", Shown(profile.source.path), ": ",
                                  profile.rows, " rows\n");
  for (const std::string& note : profile.notes) {
    absl::StrAppend(&text, "#   ", VisibleText(note), "\n");
  }
  absl::StrAppend(&text, "#\n");
  std::vector<ProfileRow> rows = {{"column", "kind", "missing", "values"}};
  for (size_t i = 0; i < profile.columns.size(); ++i)
    rows.push_back(
        ProfileRowOf(profile.columns[i], profile.rows, profile.types[i]));
  if (!profile.source.target.empty()) {
    rows.push_back(
        {Shown(profile.source.target), "target", "-",
         profile.real ? "numbers" : TextsOf(profile.labels, profile.rows)});
  }
  return text + FormatTable(rows, "# ");
}

std::string WarningsOf(const std::vector<DataProfile>& profiles) {
  std::string text;
  std::map<absl::string_view, std::vector<ClientColumn>> columns;
  for (const DataProfile& profile : profiles) {
    for (const Warning& sign :
         SignsInWholeTable(profile.source).value_or(Warnings())) {
      absl::StrAppend(&text, "# warning: ", Shown(profile.source.path), ": ",
                      sign.text, "\n");
    }
    for (const v1::ColumnSummary& column : profile.columns) {
      columns[column.name()].push_back({profile.source.path, &column});
    }
  }
  for (const auto& [name, files] : columns) {
    v1::PreparedColumn as;
    for (const ClientColumn& file : files) {
      if (file.summary->texts() > 0) as.mutable_text();
    }
    for (const Warning& warning : CheckSites(as, files)) {
      absl::StrAppend(&text, "# warning: ", warning.text, "\n");
    }
  }
  return text.empty() ? "" : "#\n" + text;
}

}  // namespace parley
