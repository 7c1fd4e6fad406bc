#include "modules/tables/csv/column_forms.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/data_records.h"
#include "modules/tables/csv/table_cell.h"

namespace parley {
namespace {

constexpr int kRowsForForms = 1000;

// A faulty row ends the visit. It is reported when the table is read.
absl::Status VisitFirstRows(const CsvOptions& options, const CsvLayout& layout,
                            absl::FunctionRef<void(const CsvRecords&)> visit) {
  PARLEY_ASSIGN_OR_RETURN(DataRecords records,
                          DataRecords::Open(options, layout));
  for (int i = 0; i < kRowsForForms && records.Next().value_or(false); ++i)
    visit(records.current());
  return absl::OkStatus();
}

// The first number that shows each way of writing a decimal separator.
struct DecimalEvidence {
  struct Example {
    int64_t line = 0;  // 0 if there is none.
    std::string text;
  };

  void Add(absl::string_view text, int64_t line, char separator) {
    const bool has_comma = absl::StrContains(text, ',');
    const bool has_point = absl::StrContains(text, '.');
    // For speed, skip the values that could only confirm what is known.
    if (!(has_comma || has_point) || (point.line > 0 && !has_comma) ||
        (comma.line > 0 && !has_point)) {
      return;
    }
    const Marks marks = MarksOf(text);
    // If commas separate the fields, a point is a decimal point.
    const bool is_ambiguous =
        marks == Marks::kEither && (has_comma || separator != ',');
    Example* const first = marks == Marks::kPoint   ? &point
                           : marks == Marks::kComma ? &comma
                           : is_ambiguous           ? &either
                                                    : nullptr;
    if (first != nullptr && first->line == 0)
      *first = {line, std::string(text)};
  }

  Example point, comma, either;
};

absl::Status FindDecimalIn(const std::vector<size_t>& columns,
                           CsvOptions options, CsvLayout& layout) {
  options.totals = false;  // They cannot be recognized without the separator.
  DecimalEvidence seen;
  PARLEY_RETURN_IF_ERROR(
      VisitFirstRows(options, layout, [&](const CsvRecords& row) {
        for (const size_t i : columns) {
          if (i < row.fields().size())
            seen.Add(row.fields()[i], row.line(), layout.separator);
        }
      }));
  const auto refuse = [&options](int64_t line, const auto&... why) {
    return absl::InvalidArgumentError(
        absl::StrCat(options.path, ":", line, ": ", why...,
                     "; set decimal_comma to true or false"));
  };
  const auto& [point, comma, either] = seen;
  if (point.line > 0 && comma.line > 0) {
    return refuse(std::max(point.line, comma.line),
                  "expected one kind of decimal separator, got both ",
                  QuoteValue(point.text), " (line ", point.line, ") and ",
                  QuoteValue(comma.text), " (line ", comma.line, ")");
  }
  if (comma.line > 0) {
    layout.decimal = Decimal::kComma;
    layout.notes.push_back("numbers use a decimal comma, as in " + comma.text);
  } else if (point.line > 0) {
    layout.decimal = Decimal::kPoint;
  } else if (either.line > 0) {
    return refuse(either.line, "'", either.text,
                  "' is ambiguous (decimal or thousands separator)");
  } else {
    layout.decimal =
        layout.separator == ',' ? Decimal::kPerhapsPoint : Decimal::kUnknown;
  }
  return absl::OkStatus();
}

// `columns` are those whose numbers the run reads, apart from the target.
absl::Status FindDecimal(std::vector<size_t> columns, const CsvOptions& options,
                         CsvLayout& layout) {
  if (!layout.declared.empty()) return absl::OkStatus();
  if (options.decimal_comma) {
    layout.decimal = *options.decimal_comma ? Decimal::kComma : Decimal::kPoint;
    return absl::OkStatus();
  }
  if (layout.separator != ',' && layout.target)
    columns.push_back(*layout.target);
  absl::Status found = FindDecimalIn(columns, options, layout);
  if (found.ok() || options.lenient) return found;
  // The columns that the run does not use may settle an ambiguous number.
  columns.clear();
  for (size_t i = 0; i < layout.file_columns; ++i) {
    if (!layout.hidden[i]) columns.push_back(i);
  }
  return FindDecimalIn(columns, options, layout).ok() ? absl::OkStatus()
                                                      : found;
}

// What the first rows have in one column.
struct ColumnEvidence {
  void Add(const TableCell& cell) {
    if (cell.is_none() && none.empty()) none = std::string(cell.text());
    if (cell.missing()) return;
    const bool is_word = cell.content() == TableCell::Kind::kText &&
                         cell.date_kind() != DateKind::kUnclear;
    (is_word ? has_words : has_numbers) = true;
    has_only_digits = has_only_digits &&
                      std::ranges::all_of(cell.field(), absl::ascii_isdigit);
    has_leading_zero |= HasLeadingZero(cell.field());
  }

  std::string none;  // The first None or nil.
  bool has_words = false;
  bool has_numbers = false;  // Or dates.
  bool has_only_digits = true, has_leading_zero = false;
};

// None means "missing" among numbers, but among words it is usually a word.
// With differential privacy, no row may decide how another is read.
void DecideMissingValues(size_t column, const ColumnEvidence& seen,
                         const CsvOptions& options, CsvLayout& layout) {
  if (options.only_empty_is_missing == true && layout.declared.empty() &&
      (options.lenient || seen.has_words || !seen.has_numbers)) {
    layout.literal.push_back(column);
  }
  const bool keeps = options.keeps_none && !options.lenient;
  layout.forms[column].keeps_none =
      (keeps && seen.has_words) ||
      ((keeps || column == layout.target) && !seen.has_numbers);
}

void DoubtNone(const std::string& name, const ColumnEvidence& seen,
               const CsvOptions& options, CsvLayout& layout) {
  if (options.keeps_none || options.only_empty_is_missing == true ||
      seen.has_numbers || seen.none.empty()) {
    return;
  }
  const auto key = [](const std::string& column, const std::string& value) {
    return absl::StrReplaceAll(absl::StrCat(column, ":", value), {{" ", ""}});
  };
  for (const CsvOptions::Replaced& replaced : options.replaced) {
    if (key(replaced.column, replaced.from) == key(name, seen.none)) return;
  }
  layout.doubts.push_back(PrivateWarning(
      "missing_values", name, "column ", name, ": ", seen.none,
      " counts as a missing value; if it is a category, rename it in the file "
      "or with csv:FILE,replace=",
      name, ":", seen.none, "=absent"));
}

// As numbers, postcodes such as 0420 would lose their zeros and get a slope.
void DecideCodes(size_t column, const ColumnEvidence& seen,
                 const CsvOptions& options, CsvLayout& layout) {
  if (options.lenient || !layout.declared.empty() || !seen.has_only_digits)
    return;
  const std::string& name = layout.names[column];
  const auto is_named = [&name](const auto& option) {
    return NameKey(option.first) == NameKey(name);
  };
  if (std::ranges::any_of(options.types, is_named) ||
      std::ranges::any_of(options.scaled, is_named)) {
    return;
  }
  if (!seen.has_leading_zero) {
    layout.forms[column].may_have_codes = true;
    return;
  }
  layout.codes.push_back(column);
  // A prepared model has its own type for the column.
  if (options.maker != nullptr && !options.maker->columns().empty()) return;
  layout.doubts.push_back(PublicWarning(
      kNumbersAsText, name, "column ", name,
      " has numbers with leading zeros, so they are read as categories; add "
      "type=",
      name, ":number if they are quantities, or type=", name,
      ":text if they are codes"));
}

}  // namespace

absl::Status FindColumnForms(const CsvOptions& options,
                             const std::set<size_t>& inputs,
                             CsvLayout& layout) {
  std::vector<size_t> used = layout.features;
  used.insert(used.end(), inputs.begin(), inputs.end());
  used.insert(used.end(), layout.auxiliary.begin(), layout.auxiliary.end());
  if (layout.duration) used.push_back(*layout.duration);
  PARLEY_RETURN_IF_ERROR(FindDecimal(used, options, layout));

  used.insert(used.end(), layout.required.begin(), layout.required.end());
  for (const auto& column : {layout.target, layout.group, layout.unit}) {
    if (column) used.push_back(*column);
  }
  std::erase_if(used, [&](size_t i) { return i >= layout.file_columns; });
  std::ranges::sort(used);
  used.erase(std::unique(used.begin(), used.end()), used.end());

  layout.forms.assign(layout.names.size(), {layout.decimal, options.dates});
  std::vector<ColumnEvidence> seen(layout.file_columns);
  PARLEY_RETURN_IF_ERROR(
      VisitFirstRows(options, layout, [&](const CsvRecords& records) {
        const TableRow row(records.fields(), layout.forms);
        for (const size_t i : used) seen[i].Add(row[i]);
      }));
  for (const size_t i : used) DecideMissingValues(i, seen[i], options, layout);
  for (size_t i = layout.file_columns; i < layout.forms.size(); ++i)
    layout.forms[i].keeps_none = options.keeps_none;
  for (const size_t i : layout.features) {
    if (i >= layout.file_columns) continue;
    DoubtNone(layout.names[i], seen[i], options, layout);
    DecideCodes(i, seen[i], options, layout);
  }
  return absl::OkStatus();
}

}  // namespace parley
