#include "client/session/row_census.h"

#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "client/state/row_history.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/data/csv/csv_rows.h"
#include "common/features/rules/validate.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

// Finds derived columns in which all but a few rows have the same value, and
// rare values of the outcome if the run would send its labels.
class RareValues {
 public:
  RareValues(const CsvLayout& layout, int64_t min_rows, bool sends_labels)
      : min_rows_(min_rows),
        labels_(sends_labels ? layout.target : std::nullopt) {
    if (labels_) counts_[*labels_];
    std::vector<size_t> read = layout.features;
    read.insert(read.end(), layout.auxiliary.begin(), layout.auxiliary.end());
    for (const auto& column : {layout.target, layout.duration, layout.group}) {
      if (column) read.push_back(*column);
    }
    std::vector<std::set<size_t>> sources;
    for (const DerivedColumn& column : layout.derived) {
      sources.push_back(SourcesOf(column.expression, sources));
    }
    for (const size_t column : read) {
      if (column < layout.file_columns) continue;
      const std::set<size_t>& own = sources[column - layout.file_columns];
      only_source_[column] =
          own.size() == 1 ? std::optional(*own.begin()) : std::nullopt;
      counts_[column];
      if (own.size() == 1) counts_[*own.begin()];
    }
  }

  std::string Key() const {
    return absl::StrJoin(only_source_, ",", [](std::string* out, auto& entry) {
      absl::StrAppend(out, entry.first);
    });
  }

  void Add(const std::vector<absl::string_view>& fields) {
    for (auto& [column, counts] : counts_) {
      // With more values than these, a column is neither rare nor recoded.
      if (column == labels_ ||
          std::ssize(counts) <= std::max(min_rows_, kMaxRecodedValues)) {
        ++counts[fields[column]];
      }
    }
  }

  // `rows` is the number of calls of Add.
  std::optional<size_t> Find(int64_t rows) const {
    for (const auto& [column, source] : only_source_) {
      if (HasFewValues(source)) continue;
      for (const auto& [value, count] : counts_.at(column)) {
        const int64_t others = rows - count;
        if (others > 0 && others < min_rows_ && others <= count) return column;
      }
    }
    return std::nullopt;
  }

  bool HasRareLabel() const {
    if (!labels_) return false;
    const auto derived = only_source_.find(*labels_);
    return !HasFewValues(derived == only_source_.end() ? labels_
                                                       : derived->second) &&
           std::ranges::any_of(counts_.at(*labels_), [this](const auto& label) {
             return label.second < min_rows_;
           });
  }

 private:
  static constexpr int64_t kMaxRecodedValues = 5;

  // A run could use such a column of the file itself, as a categorical one.
  bool HasFewValues(std::optional<size_t> source) const {
    return source && std::ssize(counts_.at(*source)) <= kMaxRecodedValues;
  }

  static std::set<size_t> SourcesOf(
      const Expression& x, const std::vector<std::set<size_t>>& of_derived) {
    if (x.op == Expression::Op::kColumn) return {x.index};
    if (x.op == Expression::Op::kDerived) return of_derived[x.index];
    std::set<size_t> sources;
    for (const Expression& arg : x.args) {
      sources.merge(SourcesOf(arg, of_derived));
    }
    return sources;
  }

  const int64_t min_rows_;
  const std::optional<size_t> labels_;
  std::map<size_t, std::optional<size_t>> only_source_;  // By derived column.
  std::map<size_t, absl::flat_hash_map<std::string, int64_t>> counts_;
};

// Makes `csv` select the rows and derive the columns that `reader` will.
void ReadLike(RowReader reader, const v1::RunConfig& config, CsvOptions& csv) {
  csv.columns = ColumnsToRead(config.data());
  if (reader == RowReader::kTrainer) csv.maker = MakerOf(config);
  csv.group = config.data().held_out_by_column();
  csv.unit = config.privacy().dp().unit_column();
  ReadOutcomes(config, csv);
  csv.without_target =
      !HasModel(config) && csv.target.empty() && csv.outcome_column.empty();
  const v1::Describe& describe = config.describe();
  for (const std::string& name :
       {describe.by(), describe.survival().by(), describe.survival().time()}) {
    if (reader == RowReader::kSurvey && !csv.columns.empty() &&
        std::ranges::count(config.data().derive(), name,
                           &v1::DerivedColumn::name) > 0 &&
        std::ranges::count(csv.columns, name) == 0 &&
        name != csv.outcome_column && name != csv.duration) {
      csv.columns.push_back(name);
      csv.may_lack.push_back(name);
    }
  }
}

// Returns a text that changes whenever the file does.
absl::StatusOr<std::string> StateOfFile(const std::string& path) {
  struct stat info = {};
  // If the file is missing, opening it gives the usual error.
  if (stat(path.c_str(), &info) == 0 && !S_ISREG(info.st_mode)) {
    return absl::InvalidArgumentError(absl::StrCat(
        path,
        " must be a regular file, so that the site can check the run's "
        "rows before it uses them"));
  }
  return absl::StrCat(info.st_ino, " ", info.st_size, " ",
                      absl::ToUnixNanos(absl::TimeFromTimespec(info.st_ctim)));
}

// Leaves out what a survey fills in, so that one pass serves the whole run.
std::string QuestionKey(const v1::RunConfig& config) {
  v1::RunConfig asked;
  asked.set_name(config.name());
  v1::Data& data = *asked.mutable_data() = config.data();
  data.clear_columns();
  data.clear_by_name();
  data.clear_prepare();
  return asked.SerializeAsString();
}

}  // namespace

absl::StatusOr<bool> UpdateCensus(const std::string& spec,
                                  const v1::RunConfig& config, RowReader reader,
                                  int64_t min_rows, RowCensus& census) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  PARLEY_ASSIGN_OR_RETURN(auto form, ReadOwnDataForm(spec));
  CsvOptions& csv = std::get<CsvOptions>(form);
  ReadLike(reader, config, csv);
  PARLEY_ASSIGN_OR_RETURN(const std::string state, StateOfFile(csv.path));
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  // The site has agreed to send the labels of its own target.
  const bool own_target =
      layout.target && *layout.target < layout.file_columns &&
      (csv.outcome_column.empty() || csv.outcome_column == csv.target);
  const bool sends_labels = !own_target && HasModel(config) &&
                            !config.privacy().has_dp() &&
                            TargetKindOf(config.model()) != TargetKind::kReal;
  RareValues rare(layout, min_rows, sends_labels);
  std::optional<size_t> weights;
  for (size_t i = 0; i < csv.auxiliary.size(); ++i) {
    if (reader == RowReader::kTrainer &&
        csv.auxiliary[i] == config.local().newton().weights()) {
      weights = layout.auxiliary[i];
    }
  }

  RowCensus taken = {
      .key = absl::StrCat(
          state, ";", min_rows, ";", rare.Key(), ";", sends_labels, ";",
          weights ? absl::StrCat(*weights) : "", ";",
          absl::StrJoin(layout.required, ","), ";",
          static_cast<int>(layout.decimal), ";", spec, ";",
          csv.lenient ? config.SerializeAsString() : QuestionKey(config)),
      .rows = EmptyRowSet()};
  if (taken.key == census.key) return false;

  for (std::string text;;) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    double weight = 1;
    if (weights &&
        ReadNumber(rows.fields()[*weights], layout.decimal, weight) ==
            nullptr &&
        weight == 0) {
      continue;
    }
    // The fields, each followed by a zero byte.
    size_t size = 0;
    for (const absl::string_view field : rows.written()) {
      size += field.size() + 1;
    }
    text.assign(size, '\0');
    char* out = text.data();
    for (const absl::string_view field : rows.written()) {
      out = std::ranges::copy(field, out).out + 1;
    }
    AddToRowSet(Checksum(text), taken.rows);
    rare.Add(rows.fields());
    ++taken.used;
  }
  taken.offered = rows.counts().offered;
  if (const auto column = rare.Find(taken.used)) {
    taken.rare_column = layout.names[*column];
  }
  taken.has_rare_label = rare.HasRareLabel();
  census = std::move(taken);
  return true;
}

}  // namespace parley
