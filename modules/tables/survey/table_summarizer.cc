#include "modules/tables/survey/table_summarizer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/status_macros.h"
#include "modules/tables/survey/survey_result.h"

namespace parley {
namespace {

bool IsNameOfBirthDate(const std::string& name) {
  const std::string lower = absl::AsciiStrToLower(name);
  return lower == "dob" || absl::StrContains(lower, "birth") ||
         absl::StrContains(lower, "born");
}

}  // namespace

v1::Prepare AutomaticPreparation(int64_t min_rows) {
  v1::Prepare prepare;
  prepare.mutable_auto_();
  prepare.set_min_rows(min_rows);
  return prepare;
}

TableSummarizer::TableSummarizer(const CsvLayout& layout,
                                 const v1::Prepare& prepare,
                                 const Options& options)
    : keeps_values_(options.keeps_values),
      skips_sequences_(options.skips_sequences) {
  // It is 0 for a data.train without data.prepare.
  const int64_t min_rows = std::max<int64_t>(prepare.min_rows(), 1);
  for (size_t i = 0; i < layout.features.size(); ++i) {
    const size_t place = layout.features[i];
    if (auto way =
            WayOf(prepare, i < options.names.size() ? options.names[i]
                                                    : layout.names[place]))
      features_.push_back({place, ColumnSummarizer(*std::move(way), min_rows)});
  }
  for (const size_t place : options.response) {
    v1::PrepareColumn way;
    way.set_name(layout.names[place]);
    response_.push_back({place, ColumnSummarizer(std::move(way), min_rows)});
  }
}

void TableSummarizer::Add(const TableRow& row) {
  ++rows_;
  const auto add = [this](Column& column, const TableCell& cell) {
    const double x = column.summarizer.Add(cell);
    if (skips_sequences_) {
      const bool counts =
          x > column.counter && x == std::floor(x) && cell.IsPlainNumber();
      column.counter = counts ? x : NAN;
      if (rows_ == 1) column.first_counter = x;
      column.dates += cell.content() == TableCell::Kind::kDate;
    }
    if (keeps_values_) column.values.push_back(x);
  };
  for (Column& column : features_) add(column, row[column.place]);
  for (Column& column : response_) {
    // One site's yes is another site's 1.
    const TableCell cell = row[column.place];
    const std::optional<bool> truth = cell.truth();
    add(column, truth ? TableCell::Read(*truth ? "1" : "0") : cell);
  }
}

absl::StatusOr<v1::DataSummary> TableSummarizer::Finish() {
  v1::DataSummary summary;
  summary.set_rows(rows_);
  for (Column& column : features_) {
    PARLEY_ASSIGN_OR_RETURN(*summary.add_column(),
                            std::move(column.summarizer).Finish());
    v1::ColumnSummary& last = *summary.mutable_column()->rbegin();
    const std::string name = last.name();
    constexpr int64_t kFewestCounted = 8;  // Fewer may rise by chance.
    // With wider gaps, it is a measurement by which the file is sorted.
    constexpr double kWidestMeanGap = 50;
    const bool counts = rows_ >= kFewestCounted &&
                        std::abs(column.counter - column.first_counter) <=
                            kWidestMeanGap * static_cast<double>(rows_);
    const bool has_dates = 2 * column.dates > rows_ - last.missing();
    if (!counts && !(has_dates && !IsNameOfBirthDate(name))) continue;
    last.Clear();
    last.set_name(name);
    last.set_missing(rows_);
  }
  for (Column& column : response_) {
    // Labels that look like unclear dates are valid, but have no statistics.
    *summary.add_response() =
        std::move(column.summarizer).Finish().value_or(v1::ColumnSummary());
  }
  return summary;
}

}  // namespace parley
