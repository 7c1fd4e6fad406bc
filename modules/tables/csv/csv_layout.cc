#include "modules/tables/csv/csv_layout.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/base/utf8.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/column_forms.h"
#include "modules/tables/csv/csv_columns.h"
#include "modules/tables/csv/csv_edits.h"
#include "modules/tables/csv/csv_records.h"
#include "modules/tables/csv/csv_sample.h"
#include "modules/tables/csv/header_guard.h"

namespace parley {
namespace {

// The note with which convert_table.py marks a sheet, which declares no names.
constexpr char kGuessedHeaderNote[] = "guessed header";

constexpr struct {
  char separator;
  const char* name;
} kSeparators[] = {{',', "commas"},
                   {';', "semicolons"},
                   {'\t', "tabs"},
                   {'|', "vertical bars"}};

// Returns how many columns a header has. Decimal commas split the rows of a
// file with another separator into more fields, which then contain that one.
size_t CountNames(const CsvRow& header) {
  const bool split_wrongly =
      std::ranges::any_of(header.fields, [](const std::string& name) {
        return name.find_first_of(";\t|") != name.npos;
      });
  return split_wrongly ? 1 : header.fields.size();
}

// Returns the sample whose likely header has the most names, or null if all are
// empty.
const CsvSample* WidestSample(const std::vector<CsvSample>& samples) {
  const CsvSample* widest = nullptr;
  size_t most = 0;
  for (const CsvSample& sample : samples) {
    if (sample.rows.empty()) continue;
    const size_t names = CountNames(sample.rows[GuessCsvHeader(sample.rows)]);
    if (names <= most) continue;
    widest = &sample;
    most = names;
  }
  return widest;
}

class Finder {
 public:
  explicit Finder(const CsvOptions& options) : options_(options) {}

  absl::StatusOr<CsvLayout> Find() && {
    PARLEY_RETURN_IF_ERROR(options_.status);
    PARLEY_RETURN_IF_ERROR(CheckDialect());
    PARLEY_RETURN_IF_ERROR(options_.header.value_or(true) ? FindNames()
                                                          : CountColumns());
    PARLEY_RETURN_IF_ERROR(CheckNotSpaced(sample_));
    PARLEY_RETURN_IF_ERROR(FitRows());
    NoteUnnamedColumns();
    PARLEY_ASSIGN_OR_RETURN(const std::set<size_t> inputs,
                            AssignCsvColumns(options_, layout_));
    PARLEY_RETURN_IF_ERROR(FindColumnForms(options_, inputs, layout_));
    if (!layout_.declared.empty()) {
      DoubtDeclared(inputs);
      PARLEY_ASSIGN_OR_RETURN(CsvEdits edits,
                              CsvEdits::Create(options_, layout_));
      std::move(edits).ApplyToLevels(layout_.declared);
    }
    if (layout_.separator != ',') {
      for (const auto& [separator, name] : kSeparators) {
        if (separator == layout_.separator) {
          Note("fields are separated by ", name);
        }
      }
    }
    return std::move(layout_);
  }

 private:
  template <typename... Args>
  void Note(const Args&... args) {
    layout_.notes.push_back(absl::StrCat(args...));
  }
  absl::Status Error(int64_t line, absl::string_view what) const {
    return absl::InvalidArgumentError(absl::StrCat(
        options_.path, ":", std::max<int64_t>(line, 1), ": ", what));
  }

  // Refuses the options that contradict a file with declared columns.
  absl::Status CheckDialect() const {
    const char* const option =
        options_.separator.value_or(',') != ',' ? "separator"
        : options_.decimal_comma == true        ? "decimal_comma"
        : options_.header == false              ? "header"
                                                : nullptr;
    if (option == nullptr) return absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(
        CsvRecords records,
        CsvRecords::Open(options_.path, ',', options_.location()));
    if (!records.Next().ok() || records.declared().empty())
      return absl::OkStatus();
    return absl::InvalidArgumentError(absl::StrCat(
        options_.path, ": the ", option, " option applies only to CSV files"));
  }

  // Warns of the declared columns that are read. `used` are expressions'
  // inputs.
  void DoubtDeclared(std::set<size_t> used) {
    used.insert(layout_.features.begin(), layout_.features.end());
    used.insert(layout_.auxiliary.begin(), layout_.auxiliary.end());
    if (layout_.target) used.insert(*layout_.target);
    if (layout_.duration) used.insert(*layout_.duration);
    for (const size_t i : used) {
      if (i >= layout_.declared.size()) continue;
      const std::string& name = layout_.names[i];
      if (const std::string& text = layout_.declared[i].warning;
          !text.empty()) {
        layout_.doubts.push_back(
            PublicWarning("column_type", name, "column ", name, " ", text));
      } else if (HasNumbersAsText(i)) {
        layout_.doubts.push_back(PublicWarning(
            kNumbersAsText, name, "column ", name,
            " has numbers that are stored as text, so they are read as "
            "categories; use as.numeric() if they are quantities"));
      }
    }
  }

  bool HasNumbersAsText(size_t column) const {
    return layout_.declared[column].type == ColumnType::kText &&
           std::ranges::count(options_.types, layout_.names[column],
                              [](const auto& type) { return type.first; }) ==
               0 &&
           std::ranges::count(layout_.features, column) > 0 &&
           FindValue(column, IsMarkedText) != nullptr &&
           FindValue(column, [](absl::string_view field) {
             field = Unmarked(field);
             return !IsMissing(field) && (MarksOf(field) == Marks::kNoNumber ||
                                          IsClearlyCode(field));
           }) == nullptr;
  }

  // Returns a sample for each candidate separator.
  absl::StatusOr<std::vector<CsvSample>> ReadSamples() const {
    std::vector<CsvSample> samples;
    for (const auto& [separator, name] : kSeparators) {
      if (options_.separator.value_or(separator) != separator) continue;
      PARLEY_ASSIGN_OR_RETURN(
          CsvSample sample,
          ReadCsvSample(options_.path, separator, options_.location()));
      samples.push_back(std::move(sample));
    }
    return samples;
  }

  absl::Status FindNames() {
    const std::string anchor = AnchorColumn(options_);
    // The first candidate separator is right for most files.
    PARLEY_ASSIGN_OR_RETURN(
        sample_, ReadCsvSample(options_.path, options_.separator.value_or(','),
                               options_.location()));
    size_t at = 0;
    const bool typed = !sample_.rows.empty() &&
                       sample_.declared.size() == sample_.rows[0].fields.size();
    if (typed) {
      layout_.declared = std::move(sample_.declared);
      for (absl::string_view note : sample_.notes) {
        if (absl::ConsumePrefix(&note, kWarningNote)) {
          layout_.doubts.push_back(PublicWarning("table_format", "", note));
        } else {
          Note(note);
        }
      }
    } else if (anchor.empty()) {
      PARLEY_ASSIGN_OR_RETURN(at, GuessNames());
    } else {
      at = FindCsvHeader(sample_.rows, anchor, true);
    }
    if (at == sample_.rows.size()) {
      PARLEY_ASSIGN_OR_RETURN(std::vector<CsvSample> samples, ReadSamples());
      for (const bool exactly : {true, false}) {
        for (CsvSample& sample : samples) {
          if (at < sample_.rows.size()) break;
          const size_t found = FindCsvHeader(sample.rows, anchor, exactly);
          if (found == sample.rows.size()) continue;
          at = found;
          sample_ = std::move(sample);
        }
      }
      if (at == sample_.rows.size()) return NoTarget(samples);
    }
    DropRepeatedHeaders(at);
    const CsvRow& header = sample_.rows[at];
    const CsvRowSeems seems = options_.header || typed
                                  ? CsvRowSeems::kNames
                                  : LookAtCsvRow(sample_.rows, at);
    if (seems == CsvRowSeems::kData) return Error(header.line, IsData(header));
    if (!typed || std::erase(layout_.notes, kGuessedHeaderNote) > 0) {
      PARLEY_RETURN_IF_ERROR(CheckHeaderIsEvident(
          options_, absl::MakeConstSpan(sample_.rows).subspan(at)));
    }
    if (seems == CsvRowSeems::kPerhaps) {
      layout_.doubts.push_back(PublicWarning(
          "header", "", "line ", header.line,
          " is used as the header, but could be data; set the header option to "
          "true if it holds column names, or to false if not"));
    }
    if (at > 0) {
      Note("using line ", header.line,
           " as the header and skipping the lines above it");
    }
    layout_.header = header.line;
    layout_.names = layout_.written_header = header.fields;
    NumberRepeatedNames();
    sample_.rows.erase(sample_.rows.begin(),
                       sample_.rows.begin() + static_cast<int64_t>(at) + 1);
    return absl::OkStatus();
  }

  // Removes the copies of the header from the sample. They stay if the table
  // has no numbers, where they show that the first row may be data.
  void DropRepeatedHeaders(size_t at) {
    std::vector<CsvRow>& rows = sample_.rows;
    const CsvRow header = rows[at];
    const auto has_number = [](const CsvRow& row) {
      return std::ranges::any_of(row.fields, [](const std::string& field) {
        return ValueOfCode(field).has_value();
      });
    };
    if (has_number(header) || std::ranges::none_of(rows, has_number)) return;
    std::erase_if(rows, [&header](const CsvRow& row) {
      // After `cat`, the first field may begin with a byte order mark.
      return row.line > header.line &&
             row.fields.size() == header.fields.size() &&
             absl::StrContains(row.fields[0], header.fields[0]) &&
             (row.fields[0] == header.fields[0] ||
              row.fields[0].starts_with(kByteOrderMark)) &&
             std::equal(row.fields.begin() + 1, row.fields.end(),
                        header.fields.begin() + 1);
    });
  }

  // As in pandas and R, the second column x becomes x.1.
  void NumberRepeatedNames() {
    std::vector<std::string>& names = layout_.names;
    std::set<std::string> taken(names.begin(), names.end());
    std::map<std::string, std::pair<size_t, int>> firsts;
    for (size_t i = 0; i < names.size(); ++i) {
      const std::string name = names[i];
      auto& [first, copies] = firsts.try_emplace(name, i, 0).first->second;
      if (name.empty() || first == i) continue;
      do {
        names[i] = absl::StrCat(name, ".", ++copies);
      } while (!taken.insert(names[i]).second);
      layout_.namesakes[i] = first;
      Note("a further column is named ", name, ", and is read as ", names[i]);
    }
  }

  // Chooses the separator that yields the most columns, if no name is known.
  absl::StatusOr<size_t> GuessNames() {
    PARLEY_ASSIGN_OR_RETURN(std::vector<CsvSample> samples, ReadSamples());
    const CsvSample* const widest = WidestSample(samples);
    if (widest == nullptr) return NoTarget(samples);
    sample_ = *widest;
    return GuessCsvHeader(sample_.rows);
  }

  static std::string First(const CsvRow& row) {
    return absl::StrJoin(
        row.fields.begin(),
        row.fields.begin() +
            static_cast<int64_t>(std::min<size_t>(row.fields.size(), 3)),
        ", ");
  }
  static std::string IsData(const CsvRow& row) {
    return absl::StrCat(
        "expected a header, got a line that looks like data (",
        QuoteValue(First(row)),
        ", ...); set header to false if the file has none (the columns are "
        "then named 1, 2, ...), or to true if this line is the header");
  }

  // Such a file would be read as one column of text.
  absl::Status CheckNotSpaced(const CsvSample& sample) const {
    if (sample.rows.empty() || !layout_.declared.empty())
      return absl::OkStatus();
    const CsvRow& last = sample.rows.back();
    if (last.fields.size() != 1) return absl::OkStatus();
    const std::vector<absl::string_view> words =
        absl::StrSplit(last.fields[0], ' ', absl::SkipEmpty());
    const auto numbers = std::ranges::count_if(
        words, [](auto word) { return ValueOfCode(word).has_value(); });
    if (numbers < 2 || MarksOf(last.fields[0]) != Marks::kNoNumber)
      return absl::OkStatus();
    return Error(last.line,
                 "the fields seem to be separated by spaces; export the table "
                 "with commas, semicolons or tabs");
  }

  // Reports a missing target, using the separator that yields the most names.
  absl::Status NoTarget(const std::vector<CsvSample>& samples) const {
    const CsvSample* const best = WidestSample(samples);
    const size_t at = best == nullptr ? 0 : GuessCsvHeader(best->rows);
    // Quotes look misplaced with any separator but the file's own.
    if (best == nullptr || CountNames(best->rows[at]) <= 1) {
      for (const CsvSample& sample : samples) {
        PARLEY_RETURN_IF_ERROR(sample.wrong);
      }
    }
    if (best == nullptr) {
      return absl::InvalidArgumentError(absl::StrCat(
          options_.path,
          ": expected a header with column names, got an empty file"));
    }
    PARLEY_RETURN_IF_ERROR(CheckNotSpaced(*best));
    const CsvRow& first = best->rows[at];
    const std::string anchor = AnchorColumn(options_);
    if (!options_.header &&
        LookAtCsvRow(best->rows, at) != CsvRowSeems::kNames) {
      return Error(first.line, absl::StrCat("cannot find column ", anchor, ": ",
                                            IsData(first)));
    }
    PARLEY_RETURN_IF_ERROR(CheckHeaderIsEvident(
        options_, absl::MakeConstSpan(best->rows).subspan(at)));
    return Error(first.line,
                 NoSuchColumn(options_, "the header", anchor, first.fields));
  }

  // Picks the separator that gives all rows the same, largest number of fields.
  absl::Status CountColumns() {
    PARLEY_ASSIGN_OR_RETURN(std::vector<CsvSample> samples, ReadSamples());
    size_t most = 0;
    for (CsvSample& sample : samples) {
      if (sample.rows.empty()) continue;
      const size_t width = sample.rows[0].fields.size();
      if (width > most && std::all_of(sample.rows.begin(), sample.rows.end(),
                                      [&](const CsvRow& row) {
                                        return row.fields.size() == width;
                                      })) {
        most = width;
        sample_ = std::move(sample);
      }
    }
    if (most == 0) {
      for (const CsvSample& sample : samples) {
        PARLEY_RETURN_IF_ERROR(sample.wrong);
      }
      return absl::InvalidArgumentError(absl::StrCat(
          options_.path,
          ": the file is empty, or its rows have different numbers of fields"));
    }
    for (size_t i = 1; i <= most; ++i) {
      layout_.names.push_back(absl::StrCat(i));
    }
    return absl::OkStatus();
  }

  // Rows may have a field more than the header: R leaves out the name of its
  // row names, and other programs end each row with a separator.
  absl::Status FitRows() {
    layout_.separator = sample_.separator;

    if (sample_.rows.empty()) return absl::OkStatus();
    const std::vector<std::string>& fields = sample_.rows[0].fields;
    if (fields.size() != layout_.names.size() + 1) return absl::OkStatus();
    const bool every = std::all_of(
        sample_.rows.begin(), sample_.rows.end(),
        [&](const CsvRow& row) { return row.fields.size() == fields.size(); });
    if (fields.back().empty()) {
      layout_.names.emplace_back();
    } else if (every) {
      layout_.names.emplace(layout_.names.begin());
      for (const auto& [copy, first] : std::exchange(layout_.namesakes, {}))
        layout_.namesakes[copy + 1] = first + 1;
      row_names_ = true;
      Note(
          "skipping the first field of each row: it has no column in the "
          "header, so it is taken to be a row name");
    }
    return absl::OkStatus();
  }

  bool HoldsAny(size_t column) const {
    return std::any_of(
        sample_.rows.begin(), sample_.rows.end(), [&](const CsvRow& row) {
          return column < row.fields.size() && !row.fields[column].empty();
        });
  }

  void NoteUnnamedColumns() {
    for (size_t i = 0; i < layout_.names.size(); ++i) {
      const std::string& name = layout_.names[i];
      if (name.empty() && !row_names_ && HoldsAny(i)) {
        Note("skipping column ", i + 1, ", which has no name");
      }
      if (absl::StartsWith(name, "Unnamed: ")) {
        layout_.doubts.push_back(
            PrivateWarning("index_column", name, "column ", name,
                           " is used as a feature, but looks like a pandas "
                           "index; add it to the ignore option to exclude it"));
      }
    }
  }

  // Returns a sampled value of the column for which `is` holds, or null.
  template <typename Predicate>
  const std::string* FindValue(size_t column, Predicate is) const {
    for (const CsvRow& row : sample_.rows) {
      if (column < row.fields.size() && is(row.fields[column])) {
        return &row.fields[column];
      }
    }
    return nullptr;
  }

  const CsvOptions& options_;
  CsvSample sample_ = {};  // without the header and what is above it
  CsvLayout layout_ = {};
  bool row_names_ = false;  // before the first column that the header names
};

}  // namespace

absl::StatusOr<CsvLayout> FindCsvLayout(const CsvOptions& options) {
  return Finder(options).Find();
}

}  // namespace parley
