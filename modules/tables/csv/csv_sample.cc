#include "modules/tables/csv/csv_sample.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "common/base/status_macros.h"
#include "common/data/parse_number.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_records.h"

namespace parley {
namespace {

constexpr size_t kHeaderWithin = 50;  // rows
constexpr size_t kMostSampledRows = 1000;
// A wider table has enough evidence of its header in fewer rows.
constexpr size_t kMostSampledFields = 200'000;

size_t CountFilled(const CsvRow& row) {
  return row.fields.size() -
         std::count(row.fields.begin(), row.fields.end(), "");
}

bool IsNumberText(absl::string_view text, double& value) {
  return ParseNumber(text, value) == nullptr;
}

}  // namespace

absl::StatusOr<CsvSample> ReadCsvSample(const std::string& path, char separator,
                                        const TableLocation& table) {
  PARLEY_ASSIGN_OR_RETURN(CsvRecords records,
                          CsvRecords::Open(path, separator, table));
  CsvSample sample{.separator = separator};
  size_t fields = 0;
  while (sample.rows.size() < kMostSampledRows &&
         (fields < kMostSampledFields || sample.rows.size() <= kHeaderWithin)) {
    const absl::StatusOr<bool> more = records.Next();
    if (absl::IsInvalidArgument(more.status()) && !records.has_invalid_text()) {
      sample.wrong = more.status();
      break;
    }
    PARLEY_RETURN_IF_ERROR(more.status());
    if (!*more) break;
    fields += records.fields().size();
    sample.rows.push_back(
        {records.line(), {records.fields().begin(), records.fields().end()}});
  }

  sample.declared = records.declared();
  sample.notes = records.notes();
  return sample;
}

size_t FindCsvHeader(const std::vector<CsvRow>& rows, const std::string& column,
                     bool exactly) {
  size_t widest = 0;
  for (size_t i = 0; i < std::min(rows.size(), kHeaderWithin); ++i) {
    const size_t filled = CountFilled(rows[i]);
    const bool title =
        filled == 1 && i + 1 < rows.size() && CountFilled(rows[i + 1]) > 1;
    if (filled > widest && !title &&
        std::any_of(rows[i].fields.begin(), rows[i].fields.end(),
                    [&](const std::string& name) {
                      return exactly ? name == column
                                     : NameKey(name) == NameKey(column);
                    })) {
      return i;
    }
    widest = std::max(widest, filled);
  }
  return rows.size();
}

size_t GuessCsvHeader(const std::vector<CsvRow>& rows) {
  const size_t end = std::min(rows.size(), kHeaderWithin);
  size_t widest = 0;
  for (size_t i = 0; i < end; ++i) {
    widest = std::max(widest, CountFilled(rows[i]));
  }
  // An index may have no name.
  for (size_t i = 0; i < end; ++i) {
    // With two columns, only the row numbers tell such a header from a title.
    double number = 0;
    const bool indexed =
        widest > 2 || (rows[i].fields.size() == 2 &&
                       CountFilled(rows[i]) == 1 && rows[i].fields[0].empty() &&
                       i + 1 < rows.size() && !rows[i + 1].fields.empty() &&
                       IsNumberText(rows[i + 1].fields[0], number));
    if (CountFilled(rows[i]) + (indexed ? 1 : 0) >= widest) return i;
  }
  return 0;
}

CsvRowSeems LookAtCsvRow(const std::vector<CsvRow>& rows, size_t at) {
  if (at + 1 >= rows.size()) return CsvRowSeems::kNames;
  const std::vector<std::string>& names = rows[at].fields;
  const std::vector<std::string>& data = rows[at + 1].fields;
  std::vector<double> numbers;
  bool whole = true;
  for (size_t i = 0; i < std::min(names.size(), data.size()); ++i) {
    double value;
    if (!IsNumberText(data[i], value)) continue;
    if (!IsNumberText(names[i], value)) return CsvRowSeems::kNames;
    numbers.push_back(value);
    whole = whole && value >= 0 && value == std::floor(value);
  }
  if (numbers.empty()) return CsvRowSeems::kNames;
  bool in_turn = whole;
  for (size_t i = 1; i < numbers.size(); ++i) {
    in_turn = in_turn && numbers[i] == numbers[i - 1] + 1;
  }
  if (in_turn && numbers.size() > 1) return CsvRowSeems::kNames;
  const std::set<double> distinct(numbers.begin(), numbers.end());
  return whole && distinct.size() == numbers.size() ? CsvRowSeems::kPerhaps
                                                    : CsvRowSeems::kData;
}

}  // namespace parley
