#include "modules/tables/csv/csv.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/csv/codes.h"
#include "common/data/hooks.h"
#include "common/data/spelling.h"
#include "common/data/splits/stable_split.h"
#include "common/wire/failure.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/csv/csv_troubles.h"
#include "modules/tables/csv/row_keys.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// Whether it reads as a number, be it one that is out of range or not finite.
bool IsNumeral(absl::string_view text) {
  double ignored;
  return absl::SimpleAtod(text, &ignored);
}

// A column of texts, which become ranks once all are known. Of the Unicode
// forms of a text, the first one stands for all.
class Texts {
 public:
  void Add(const std::string& text) {
    const auto [at, is_new] =
        numbers_.emplace(ComposedText(text), distinct_.size());
    if (is_new) distinct_.push_back(text);
    rows_.push_back(static_cast<int64_t>(at->second));
  }
  const std::vector<int64_t>& ranks() const { return rows_; }
  const std::vector<std::string>& distinct() const { return distinct_; }

  // Returns the distinct texts in order: that of bytes, or by number where all
  // are numbers and `may_count`. From then on ranks() are places in it.
  std::vector<std::string> Rank(bool may_count) {
    std::vector<std::tuple<double, std::string, size_t>> order;
    for (const std::string& text : distinct_) {
      double value = 0;
      may_count = may_count && ParseNumber(text, value) == nullptr;
      order.emplace_back(value, text, order.size());
    }
    for (auto& [value, text, number] : order) {
      if (!may_count) value = 0;
    }
    std::sort(order.begin(), order.end());
    std::vector<std::string> texts;
    std::vector<int64_t> rank(order.size());
    for (auto& [value, text, number] : order) {
      rank[number] = static_cast<int64_t>(texts.size());
      texts.push_back(std::move(text));
    }
    for (int64_t& row : rows_) row = rank[row];
    return texts;
  }

 private:
  std::unordered_map<std::string, size_t> numbers_;  // in `distinct_`
  std::vector<std::string> distinct_;
  std::vector<int64_t> rows_;
};

// Returns whether the values of these numbers tell them all apart.
bool ValuesIdentify(const std::vector<std::string>& numbers) {
  std::set<std::optional<double>> values;
  return std::ranges::all_of(numbers, [&values](const std::string& text) {
    return !IsLongCode(text) && values.insert(ValueOfCode(text)).second;
  });
}

// The column of targets.
class Targets {
 public:
  Targets(const CsvOptions& options, const CsvLayout& layout)
      : labels_(options.labels),
        outcome_(options.outcome),
        numerals_(options.numerals) {
    // Declared categories may mix numerals and words, as 1, 2 and "3 or more".
    if (layout.target && *layout.target < layout.declared.size() &&
        !std::ranges::all_of(layout.declared[*layout.target].levels,
                             IsNumeral)) {
      are_text_ = true;
    }
    if (options.lenient && !options.lenient->class_names.empty()) {
      labels_ = options.lenient->class_names;
    }
    if (labels_) are_text_ = !labels_->empty();
    if (outcome_ != CsvOptions::Outcome::kAny) are_text_ = false;
  }

  // What is wrong with the next row's target as a T, or null.
  template <typename T>
  const char* Add(const TableCell& cell) {
    // Yes and no are names of classes.
    if (!are_text_)
      are_text_ = !IsNumeral(cell.field()) &&
                  cell.content() != TableCell::Kind::kNumber;
    if (!*are_text_) {
      T narrow = 0;
      const char* const wrong = cell.ToNumber(narrow);
      if (outcome_ == CsvOptions::Outcome::kEvent &&
          (wrong || (narrow != 0 && narrow != 1))) {
        return "must be 1 or yes for an event, and 0 or no for a censored row; "
               "for other codes, write a condition, such as Surv(time, status "
               "== 2)";
      }
      if (outcome_ == CsvOptions::Outcome::kCount && !wrong && narrow < 0) {
        return "is negative, but model.poisson takes counts";
      }
      if (!wrong && !labels_ &&
          numerals_ != CsvOptions::Numerals::kQuantities) {
        texts_.Add(cell.truth() ? absl::StrCat(narrow) : Code(cell));
      }
      return wrong ? wrong : cell.ToNumber(values_.emplace_back());
    }
    const std::string text(cell.text());
    if (labels_) {
      auto found = std::lower_bound(labels_->begin(), labels_->end(), text);
      if (found == labels_->end() || *found != text) {
        found = std::ranges::find(*labels_, Code(cell), ComposedText);
      }
      if (found == labels_->end()) return "is not a label of the training set";
      values_.push_back(static_cast<double>(found - labels_->begin()));
      return nullptr;
    }
    if (IsNumeral(cell.field())) {
      return "is a number, but the first row's target is text; labels must be "
             "all numbers or all text";
    }
    texts_.Add(text);
    return nullptr;
  }

  int64_t rows() const {
    return static_cast<int64_t>(
        std::max(values_.size(), texts_.ranks().size()));
  }

  void Finish(SourceTargets& out) && {
    const std::vector<std::string>& distinct = texts_.distinct();
    if (labels_) {
      out.labels = *labels_;
    } else if (are_text_ == true ||
               (numerals_ == CsvOptions::Numerals::kClassNames &&
                !ValuesIdentify(distinct))) {
      out.labels = texts_.Rank(false);
      values_.assign(texts_.ranks().begin(), texts_.ranks().end());
    } else if (std::string doubt = DoubtSpellings("the labels", distinct);
               !doubt.empty()) {
      out.doubts.push_back(doubt +
                           ", and are taken for one class; if they are two, "
                           "list the classes in model.class_names");
    } else if (std::ranges::any_of(distinct, IsCode)) {
      out.spellings = texts_.Rank(true);
    }
    out.classes = static_cast<int64_t>(out.labels.size());
    out.values = std::move(values_);
  }

 private:
  static std::string Code(const TableCell& cell) {
    return std::string(WithoutZeroFraction(cell.Category()));
  }

  std::optional<std::vector<std::string>> labels_;
  const CsvOptions::Outcome outcome_;
  const CsvOptions::Numerals numerals_;

  std::optional<bool> are_text_;  // none: no row yet
  std::vector<double> values_;
  Texts texts_;
};

absl::Status BadValue(const CsvRows& rows, const std::string& column,
                      absl::string_view text, absl::string_view wrong) {
  if (text.empty()) {
    return rows.Error(absl::StrCat("column ", column,
                                   ": expected a value, got an empty field"));
  }
  return rows.Error(absl::StrCat("column ", column, ": ",
                                 QuoteValue(text.substr(0, 40)), " ", wrong));
}

// Warns of the first two values that look like one.
void DoubtValues(const std::string& what,
                 const std::vector<std::string>& values, const char* meaning,
                 SourceTargets& targets) {
  const std::string doubt = DoubtSpellings(what, values);
  if (doubt.empty()) return;
  targets.doubts.push_back(absl::StrCat(
      doubt, "; if they are one ", meaning,
      ", correct the file or read it as csv:FILE,replace=COLUMN:OLD=NEW"));
}

template <typename T>
struct Parsed {
  Examples<T> kept;
  SourceTargets targets;  // of all rows
};

constexpr int64_t kRowsBeforeEstimate = 1000;

using RowVisitor = std::optional<absl::FunctionRef<void(const TableRow&)>>;

template <typename T>
class Parser {
 public:
  // With a visitor, no features are read.
  Parser(const CsvOptions& options, CsvRows& rows, RowFilter filter,
         RowVisitor visit)
      : options_(options),
        filter_(filter),
        visit_(visit),
        rows_(rows),
        layout_(rows_.layout()),
        targets_(options, layout_),
        troubles_(options.path) {
    if (!visit && options.maker != nullptr)
      made_.resize(options.maker->features());
    if (!visit)
      row_.resize(options.maker ? made_.size() : layout_.features.size());
    if (options.keys_rows) keys_.emplace(options, layout_);
    parsed_.targets.keys_are_persons = keys_ && keys_->are_persons();
    parsed_.targets.features = static_cast<int64_t>(row_.size());
    if (layout_.duration) row_.emplace_back();
    row_.resize(row_.size() + layout_.auxiliary.size());
    parsed_.kept.features = static_cast<int64_t>(row_.size());
  }

  absl::StatusOr<Parsed<T>> Parse() && {
    while (!troubles_.enough()) {
      const absl::StatusOr<bool> more = rows_.Next();
      if (!more.ok()) {
        PARLEY_RETURN_IF_ERROR(troubles_.ToStatus());
        return more.status();
      }
      if (!*more) break;
      PARLEY_RETURN_IF_ERROR(TakeRow(rows_.row()));
    }
    PARLEY_RETURN_IF_ERROR(troubles_.ToStatus());
    return Finish();
  }

 private:
  // Notes the values that are no features in `troubles_`.
  absl::Status ReadFeatures(const TableRow& row) {
    if (parsed_.targets.features == 0) return absl::OkStatus();
    const FeatureMaker* const maker = options_.maker.get();
    for (size_t i = 0; i < layout_.features.size(); ++i) {
      const size_t column = layout_.features[i];
      const TableCell cell = row[column];
      const char* const wrong =
          maker ? maker->Make(i, cell, made_.data()) : cell.ToNumber(row_[i]);
      if (wrong != nullptr) {
        troubles_.Add(rows_.line(), layout_.names[column], cell.field(),
                      cell.WithNone(false).missing() ? nullptr : wrong);
      } else if (options_.refuses_unknown && maker != nullptr &&
                 !cell.WithNone(false).missing() && maker->Imputes(i, cell)) {
        return Bad(column,
                   "is a category that the training rows do not have, so the "
                   "model cannot score it; remove such rows from data.test, or "
                   "give them a known category");
      }
    }
    return absl::OkStatus();
  }

  // Returns what is wrong with the row's exposure or time, or null.
  const char* ReadDuration(const TableCell& cell) {
    T& x = row_[parsed_.targets.features];
    if (const char* wrong = cell.ToNumber(x)) return wrong;
    if (options_.outcome == CsvOptions::Outcome::kEvent) {
      return x >= 0 ? nullptr : "is negative, but a time must be >= 0";
    }
    return x > 0 ? nullptr : "is not positive, but an exposure must be > 0";
  }

  // Returns whether the maker imputes a value of the row, and counts the row.
  bool CountImputed(const TableRow& row) {
    for (size_t i = 0; i < layout_.features.size(); ++i) {
      const size_t column = layout_.features[i];
      if (!options_.maker->Imputes(i, row[column])) continue;
      if (imputed_++ == 0) first_imputed_ = column;
      return true;
    }
    return false;
  }

  absl::Status Bad(size_t column, absl::string_view what) const {
    return BadValue(rows_, layout_.names[column], rows_.row().field(column),
                    what);
  }

  absl::Status TakeRow(const TableRow& row) {
    PARLEY_RETURN_IF_ERROR(ReadFeatures(row));
    // What else is wrong comes after these are mended.
    if (troubles_.any()) return absl::OkStatus();
    const TableCell target =
        layout_.target && !layout_.names[*layout_.target].empty()
            ? row[*layout_.target]
            : TableCell::Read("0");
    if (layout_.duration) {
      if (const char* what = ReadDuration(row[*layout_.duration])) {
        return Bad(*layout_.duration, what);
      }
    }
    T* auxiliary = row_.data() + row_.size() - layout_.auxiliary.size();
    for (const size_t column : layout_.auxiliary) {
      if (const char* what = row[column].ToNumber(*auxiliary++)) {
        return Bad(column, what);
      }
    }
    if (layout_.group) {
      const absl::string_view group = row.field(*layout_.group);
      if (group.empty()) return Bad(*layout_.group, "");
      groups_.Add(std::string(group));
    }
    if (layout_.unit) {
      if (row.field(*layout_.unit).empty()) return Bad(*layout_.unit, "");
      if (layout_.unit != layout_.group)
        units_.emplace(row.field(*layout_.unit));
    }
    if (target.field().empty()) return Bad(*layout_.target, "");
    const bool keep = filter_.Keeps(targets_.rows());
    if (const char* what = targets_.template Add<T>(target)) {
      return Bad(*layout_.target, what);
    }
    if (keys_) parsed_.targets.row_keys.push_back(keys_->KeyOf(rows_));
    const bool marks = options_.marks_imputed && !made_.empty();
    const bool imputed = marks && CountImputed(row);
    if (!keep) return absl::OkStatus();
    if (marks) parsed_.kept.imputed.push_back(imputed);
    if (visit_) {
      (*visit_)(row);
      return absl::OkStatus();
    }
    std::copy(made_.begin(), made_.end(), row_.begin());
    Examples<T>& kept = parsed_.kept;
    kept_rows_.push_back(targets_.rows() - 1);
    if (options_.labels_strata && !layout_.auxiliary.empty() &&
        !kept.stratum_labels.contains(row_.back())) {
      kept.stratum_labels[row_.back()] =
          rows_.StratumLabel(layout_.auxiliary.back());
    }
    if (layout_.unit) {
      kept.unit.push_back(KeyOfId(row.field(*layout_.unit)));
    }
    if (kept.dense.size() + row_.size() > kept.dense.capacity()) {
      PARLEY_RETURN_IF_ERROR(Reserve());
    }
    kept.dense.insert(kept.dense.end(), row_.begin(), row_.end());
    return absl::OkStatus();
  }

  // Makes room for the rows that the file seems to have, or for as many as fit.
  // What is not used takes no memory, while vectors that grow are there twice
  // for a moment.
  absl::Status Reserve() {
    const int64_t rows = std::ssize(kept_rows_);
    const int64_t features = parsed_.kept.features;
    const double share = rows < kRowsBeforeEstimate ? 0 : rows_.share();
    auto wanted =
        static_cast<int64_t>(static_cast<double>(rows) *
                             (share > 0 ? std::max(1.1 / share, 1.25) : 2));
    while (true) {
      const absl::Status fits = CheckDenseRoom(wanted, features, sizeof(T));
      if (fits.ok()) break;
      if (wanted == rows) {
        return absl::ResourceExhaustedError(
            absl::StrCat(options_.path, ": its first ", fits.message()));
      }
      wanted = std::max(rows, wanted - wanted / 8 - 1);
    }
    parsed_.kept.dense.reserve(wanted * features);
    return absl::OkStatus();
  }

  absl::StatusOr<Parsed<T>> Finish() {
    const RowCounts& counts = rows_.counts();
    if (targets_.rows() == 0 && !options_.lenient) {
      const absl::Status error = absl::InvalidArgumentError(absl::StrCat(
          options_.path, ": the file has no rows",
          counts.filtered_out > 0 ? " that pass data.where" : "",
          counts.incomplete > 0 ? " without a missing value" : ""));
      const bool is_empty = counts.filtered_out + counts.incomplete == 0;
      return is_empty ? WithCause(error, v1::Cause::NO_ROWS) : error;
    }
    PARLEY_RETURN_IF_ERROR(filter_.Check(targets_.rows()));
    Examples<T>& kept = parsed_.kept;
    SourceTargets& all = parsed_.targets;
    all.columns = rows_.FeatureColumns();
    all.notes = layout_.notes;
    for (const Warning& doubt : layout_.doubts)
      all.doubts.push_back(doubt.text);
    std::move(targets_).Finish(all);
    const auto doubt_ids = [&](size_t column,
                               const std::vector<std::string>& ids) {
      DoubtValues(
          absl::StrCat("column ", layout_.names[column], ": the identifiers"),
          ids, "person or group", all);
    };
    if (layout_.group) {
      doubt_ids(*layout_.group, groups_.Rank(true));
      all.groups = groups_.ranks();
    }
    if (layout_.unit) doubt_ids(*layout_.unit, {units_.begin(), units_.end()});
    for (const Warning& unused : rows_.UnusedEdits()) {
      all.doubts.push_back(unused.text);
    }
    DoubtValues("the labels", all.labels, "class", all);
    all.counts = counts;
    if (counts.filtered_out > 0) {
      all.notes.push_back(absl::StrCat(
          "the filter ", Printable(Deparse(*options_.where)), " left out ",
          counts.filtered_out, " of ", counts.offered, " rows"));
    }
    if (counts.incomplete > 0) {
      all.notes.push_back(absl::StrCat("skipped ", counts.incomplete,
                                       " rows with missing values"));
    }
    if (imputed_ > 0) {
      all.doubts.push_back(absl::StrCat(
          imputed_, " rows have a missing value or an unknown category, the ",
          "first in column ", layout_.names[first_imputed_],
          ". A missing number is imputed, and a category without a term "
          "counts as the reference; set skip_missing to use only complete "
          "rows"));
    }
    kept.rows = static_cast<int64_t>(kept_rows_.size());
    for (const int64_t at : kept_rows_) {
      kept.target.push_back(static_cast<T>(all.values[at]));
    }
    return std::move(parsed_);
  }

  const CsvOptions& options_;
  RowFilter filter_;
  const RowVisitor visit_;
  CsvRows& rows_;
  const CsvLayout& layout_;

  Targets targets_;
  Texts groups_;
  std::optional<CsvRowKeys> keys_;
  std::set<std::string> units_;
  CsvTroubles troubles_;

  std::vector<double> made_;  // the row before it is rounded
  std::vector<T> row_;
  std::vector<int64_t> kept_rows_;
  int64_t imputed_ = 0;
  size_t first_imputed_ = 0;
  Parsed<T> parsed_;
};

template <typename T>
absl::StatusOr<Parsed<T>> Parse(const CsvOptions& options, RowFilter filter) {
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(options));
  return Parser<T>(options, rows, filter, std::nullopt).Parse();
}

}  // namespace

template <typename T>
absl::StatusOr<Examples<T>> LoadCsv(const CsvOptions& options,
                                    RowFilter filter) {
  PARLEY_ASSIGN_OR_RETURN(Parsed<T> parsed, Parse<T>(options, filter));
  return std::move(parsed.kept);
}

absl::StatusOr<SourceTargets> LoadCsvTargets(const CsvOptions& options) {
  const RowFilter none{absl::Span<const int64_t>()};
  PARLEY_ASSIGN_OR_RETURN(Parsed<double> parsed, Parse<double>(options, none));
  return std::move(parsed.targets);
}

template <typename T>
absl::StatusOr<std::pair<Examples<T>, SourceTargets>> LoadCsvWhole(
    const CsvOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(Parsed<T> parsed, Parse<T>(options, RowFilter()));
  return std::pair(std::move(parsed.kept), std::move(parsed.targets));
}

absl::StatusOr<SourceTargets> VisitCsvRows(
    const CsvOptions& options, CsvRows& rows, RowFilter filter,
    absl::FunctionRef<void(const TableRow&)> visit) {
  PARLEY_ASSIGN_OR_RETURN(Parsed<double> parsed,
                          Parser<double>(options, rows, filter, visit).Parse());
  return std::move(parsed.targets);
}

template absl::StatusOr<Examples<float>> LoadCsv(const CsvOptions&, RowFilter);
template absl::StatusOr<Examples<double>> LoadCsv(const CsvOptions&, RowFilter);
template absl::StatusOr<std::pair<Examples<float>, SourceTargets>> LoadCsvWhole(
    const CsvOptions&);
template absl::StatusOr<std::pair<Examples<double>, SourceTargets>>
LoadCsvWhole(const CsvOptions&);

void TablesModule::AddTo(DataHooks& hooks) {
  hooks.load_targets = LoadCsvTargets;
  hooks.load = std::tuple(&LoadCsv<float>, &LoadCsv<double>,
                          &LoadCsvWhole<float>, &LoadCsvWhole<double>);
}

}  // namespace parley
