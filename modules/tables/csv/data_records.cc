#include "modules/tables/csv/data_records.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/data/csv/codes.h"

namespace parley {
namespace {

// So few rows, such as footnotes, may follow the totals.
constexpr int64_t kMostRowsBelowTotals = 4;

}  // namespace

absl::StatusOr<DataRecords> DataRecords::Open(const CsvOptions& options,
                                              const CsvLayout& layout) {
  PARLEY_ASSIGN_OR_RETURN(
      CsvRecords records,
      CsvRecords::Open(options.path, layout.separator, options.location()));
  return DataRecords(options, layout, std::move(records));
}

DataRecords::DataRecords(const CsvOptions& options, const CsvLayout& layout,
                         CsvRecords records)
    : path_(options.path),
      location_(options.location()),
      separator_(layout.separator),
      header_line_(layout.header),
      header_(layout.written_header),
      header_names_(header_.begin(), header_.end()),
      fewest_fields_(layout.file_columns),
      most_fields_(layout.file_columns),
      has_totals_(options.totals),
      is_lenient_(options.lenient.has_value()),
      predicts_(options.without_target && options.maker != nullptr),
      records_(std::move(records)),
      totals_(layout.decimal) {
  // A row of data may equal a header such as 0,1,2.
  if (std::ranges::all_of(header_, [](const std::string& name) {
        return name.empty() || ValueOfCode(name).has_value();
      })) {
    header_names_.clear();
  }
  while (fewest_fields_ > 0 && layout.names[fewest_fields_ - 1].empty())
    --fewest_fields_;
}

absl::StatusOr<bool> DataRecords::NextFilled(CsvRecords& records,
                                             int64_t& headers) const {
  while (true) {
    const absl::StatusOr<bool> more = records.Next();
    // Lines above the header may be malformed.
    if (!more.ok() && records.line() < header_line_) continue;
    if (!more.value_or(false)) return more;
    if (records.line() <= header_line_) continue;
    const std::vector<absl::string_view>& fields = records.fields();
    const bool counts = predicts_ && &records == &records_;
    if (std::ranges::all_of(fields, [](auto field) { return field.empty(); })) {
      empty_rows_ += counts && fields.size() > 1;
      continue;
    }
    if (counts) skipped_rows_ += std::exchange(empty_rows_, 0);
    if (fields.size() == header_.size() &&
        header_names_.contains(fields.back())) {
      // Files that were joined with `cat` keep their byte order marks.
      std::vector<absl::string_view> names = fields;
      if (absl::ConsumePrefix(&names[0], kByteOrderMark) &&
          absl::ConsumePrefix(&names[0], "\"")) {
        absl::ConsumeSuffix(&names[0], "\"");
      }
      if (std::ranges::equal(names, header_)) {
        ++headers;
        continue;
      }
      if (std::is_permutation(names.begin(), names.end(), header_.begin())) {
        return records.Error(
            "the header is repeated with its columns in another order; export "
            "all parts of the table with the same order");
      }
    }
    if (fields.size() >= fewest_fields_ && fields.size() <= most_fields_)
      return true;
    return records.Error(absl::StrCat("expected ", most_fields_,
                                      " fields, got ", fields.size()));
  }
}

absl::StatusOr<bool> DataRecords::Next() {
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, NextFilled(records_, headers_));
    if (!more) break;
    if (++rows_ == 1) first_line_ = records_.line();
    if (has_totals_ == false) return true;
    if (!totals_.NeedsVerdict(records_.fields())) {
      has_unsummed_rows_ = true;
      return true;
    }
    PARLEY_ASSIGN_OR_RETURN(const bool is_totals, IsTotals());
    if (!is_totals) return true;
  }
  PARLEY_RETURN_IF_ERROR(CheckEnd());
  return false;
}

absl::StatusOr<bool> DataRecords::IsTotals() {
  using enum TotalsFinder::Verdict;
  if (std::exchange(has_unsummed_rows_, false))
    PARLEY_RETURN_IF_ERROR(AddSkippedRows());
  summed_line_ = records_.line();
  const TotalsFinder::Verdict verdict = totals_.Judge(records_.fields());
  bool is_totals = verdict == kTotals;
  if (has_totals_ == true && verdict != kData) {
    PARLEY_ASSIGN_OR_RETURN(const bool is_near_end, IsNearEnd());
    is_totals = verdict != kDoubtfulAtEnd || is_near_end;
  }
  if (is_totals) {
    totals_.AddTotals();
    ++totals_rows_;
    return true;
  }
  // With differential privacy, no row may decide whether reading fails.
  if (verdict == kDoubtful && !is_lenient_) return MayBeTotals(records_.line());
  if (verdict == kDoubtfulAtEnd) {
    doubtful_row_ = rows_;
    doubtful_line_ = records_.line();
  }
  totals_.Add(records_.fields());
  return false;
}

absl::StatusOr<bool> DataRecords::IsNearEnd() {
  if (!all_rows_) {
    PARLEY_ASSIGN_OR_RETURN(CsvRecords reader,
                            CsvRecords::Open(path_, separator_, location_));
    int64_t rows = 0, headers = 0;
    while (NextFilled(reader, headers).value_or(false)) ++rows;
    all_rows_ = rows;
  }
  return *all_rows_ - rows_ <= kMostRowsBelowTotals;
}

absl::Status DataRecords::AddSkippedRows() {
  if (!second_reader_) {
    PARLEY_ASSIGN_OR_RETURN(CsvRecords reader,
                            CsvRecords::Open(path_, separator_, location_));
    second_reader_.emplace(std::move(reader));
  }
  for (int64_t headers = 0;;) {
    PARLEY_ASSIGN_OR_RETURN(const bool more,
                            NextFilled(*second_reader_, headers));
    const int64_t line = second_reader_->line();
    if (!more || line >= records_.line()) return absl::OkStatus();
    if (line > summed_line_) totals_.Add(second_reader_->fields());
  }
}

absl::Status DataRecords::CheckEnd() const {
  if (is_lenient_) return absl::OkStatus();
  if (doubtful_row_ > 0 && rows_ - doubtful_row_ <= kMostRowsBelowTotals)
    return MayBeTotals(doubtful_line_);
  if (!totals_.StartsWithTotals()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(path_, ":", first_line_,
                   ": this row has the totals of rows below it; delete all "
                   "rows of totals and subtotals, or set the "
                   "option totals=no if it is data"));
}

absl::Status DataRecords::MayBeTotals(int64_t line) const {
  return absl::InvalidArgumentError(absl::StrCat(
      path_, ":", line,
      ": this row may have the totals or means of the rows above it; set the "
      "option totals=yes to leave it out, or totals=no if it is data"));
}

Warnings DataRecords::LeftOut() const {
  Warnings warnings;
  if (totals_rows_ > 0) {
    warnings.push_back(
        PublicWarning("totals_row", "", "left out ", totals_rows_,
                      totals_rows_ == 1 ? " row" : " rows", " of totals"));
  }
  if (skipped_rows_ > 0) {
    warnings.push_back(PublicWarning(
        "table_format", "", "left out ", skipped_rows_,
        skipped_rows_ == 1 ? " row" : " rows", " without any value"));
  }
  if (headers_ > 0) {
    warnings.push_back(PublicWarning(
        "header", "", "left out ", headers_,
        headers_ == 1 ? " line that repeats" : " lines that repeat",
        " the header"));
  }
  return warnings;
}

}  // namespace parley
