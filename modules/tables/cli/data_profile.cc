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
#include "tools/shared/progress.h"

namespace parley {
namespace {

constexpr size_t kFewTexts = 4;
constexpr size_t kLongestText = 40;
// A target with at most this many distinct integers is treated as classes.
constexpr size_t kMostClasses = 20;

// At most kLongestText bytes of `text`, without splitting a UTF-8 character.
std::string BeginningOf(const std::string& text) {
  return std::string(Utf8Prefix(text, kLongestText));
}

class Profiler final : public CsvListener {
 public:
  void Begin(const std::vector<std::string>& columns, FieldForm form) override {
    form_ = form;
    for (const std::string& column : columns) {
      v1::PrepareColumn as;
      as.set_name(column);
      columns_.push_back(std::make_unique<ColumnSummarizer>(as, 1));
      undecided_[columns_.size() - 1] = column;
    }
  }
  void Take(absl::Span<const absl::string_view> fields) override {
    for (size_t i = 0; i < fields.size(); ++i) {
      columns_[i]->Add(fields[i], form_);
    }
    std::erase_if(undecided_, [&](const auto& column) {
      const absl::string_view field = fields[column.first];
      if (double days = 0;
          ReadDate(field, form_.dates, days) == DateKind::kDate)
        dates_.insert(column.second);
      return !IsMissing(field);
    });
  }
  // Returns the columns whose first value is a date.
  const std::set<std::string>& dates() const { return dates_; }
  // Adds to `notes` which columns of numbers have text in them.
  absl::StatusOr<std::vector<v1::ColumnSummary>> Finish(
      std::vector<std::string>* notes) && {
    std::vector<v1::ColumnSummary> columns;
    for (const auto& column : columns_) {
      const std::string example = BeginningOf(column->first_text());
      PARLEY_ASSIGN_OR_RETURN(columns.emplace_back(),
                              std::move(*column).Finish());
      const v1::ColumnSummary& made = columns.back();
      Timestamp ignored;
      if (ReadTimestamp(example, form_.dates, ignored) ==
          DateKind::kShortYear) {
        notes->push_back(
            absl::StrCat("column ", made.name(), " has dates such as ", example,
                         ", which count as text because they lack the century; "
                         "export them as 2026-12-23"));
      }
      if (made.texts() == 0 || made.numbers() < made.texts()) continue;
      notes->push_back(absl::StrCat(
          "column ", made.name(), " has ", made.numbers(), " numbers and ",
          made.texts(), " non-numeric values, such as ", example,
          "; correct them, or if they are categories, declare the "
          "column as text in the run file's data.prepare"));
    }
    return columns;
  }

 private:
  FieldForm form_;
  std::map<size_t, std::string> undecided_;
  std::set<std::string> dates_;
  std::vector<std::unique_ptr<ColumnSummarizer>> columns_;
};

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
  double variance = 0;
  for (const double y : targets.values) profile->mean += y / all;
  for (const double y : targets.values) {
    variance += (y - profile->mean) * (y - profile->mean) / all;
  }
  profile->deviation = std::sqrt(variance);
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

absl::StatusOr<int64_t> CountLackingTargets(const CsvOptions& source) {
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(source));
  const CsvLayout& layout = rows.layout();
  int64_t lacking = 0;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) return lacking;
    if (layout.IsMissingTarget(rows.fields()[*layout.target])) ++lacking;
  }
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
                        bool dates) {
  const std::string missing =
      column.missing() == 0
          ? "-"
          : absl::StrFormat("%.1f %%",
                            100.0 * static_cast<double>(column.missing()) /
                                static_cast<double>(rows));
  const int64_t there = column.numbers() + column.texts();
  if (there == 0) return {Shown(column.name()), "empty", missing, ""};
  if (column.texts() > 0) {
    return {Shown(column.name()), "text", missing,
            TextsOf(column.text(), there)};
  }
  if (dates) {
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
  Profiler profiler;
  PARLEY_ASSIGN_OR_RETURN(SourceTargets targets,
                          ListenToCsv(source, RowFilter(), profiler));
  profile.dates = profiler.dates();
  PARLEY_ASSIGN_OR_RETURN(profile.columns,
                          std::move(profiler).Finish(&targets.doubts));
  profile.rows = static_cast<int64_t>(targets.values.size());
  if (has_target) CountLabels(targets, &profile);
  if (has_target && profile.whole && !profile.real) {
    // They may be the codes of classes, such as 0420 and 420.
    source.numerals = CsvOptions::Numerals::kClassNames;
    Profiler unused;
    PARLEY_ASSIGN_OR_RETURN(
        const SourceTargets classes,
        ListenToCsv(source, RowFilter(absl::Span<const int64_t>()), unused));
    profile.labels.clear();
    CountLabels(classes, &profile);
  }
  profile.notes = std::move(targets.notes);
  for (const std::string& doubt : targets.doubts) {
    profile.notes.push_back("warning: " + doubt);
  }
  if (has_target && !profile.source.skip_missing) {
    PARLEY_ASSIGN_OR_RETURN(profile.lacking_targets,
                            CountLackingTargets(profile.source));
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
  for (const v1::ColumnSummary& column : profile.columns) {
    rows.push_back(ProfileRowOf(column, profile.rows,
                                profile.dates.contains(column.name())));
  }
  if (!profile.source.target.empty()) {
    rows.push_back(
        {Shown(profile.source.target), "target", "-",
         profile.real ? "numbers" : TextsOf(profile.labels, profile.rows)});
  }
  return text + FormatTable(rows, "# ");
}

std::string WarningsOf(const std::vector<DataProfile>& profiles) {
  std::map<absl::string_view, std::vector<ClientColumn>> columns;
  for (const DataProfile& profile : profiles) {
    for (const v1::ColumnSummary& column : profile.columns) {
      columns[column.name()].push_back({profile.source.path, &column});
    }
  }
  std::string text;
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
