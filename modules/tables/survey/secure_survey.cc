#include "modules/tables/survey/secure_survey.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <map>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/config/model_options.h"
#include "common/config/survey_needs.h"
#include "common/data/csv/codes.h"
#include "common/measures/wide.h"
#include "common/setup/class_labels.h"
#include "common/wire/checksum.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/pooled_checks.h"
#include "modules/tables/prepare/set_sketch.h"
#include "modules/tables/survey/magnitudes.h"

namespace parley {
namespace {

enum ColumnCount {
  kNumbers,
  kTexts,
  kMissing,
  kSummed,
  kChunks,
  kColumnCounts
};

// A string of the sketch is a tag of this many bytes and a value. The tag is
// one of these, or a column's place in the question.
constexpr size_t kTagBytes = 4;
constexpr char kNumberLabelTag[] = "numb";  // The bytes of a double.
constexpr char kTextLabelTag[] = "text";
constexpr char kWrittenLabelTag[] = "writ";
constexpr char kClassesTag[] = "clas";      // DataSummary.classes, in decimal.
constexpr char kPlacedLabelTag[] = "plac";  // One of DataSummary.label_levels.
constexpr char kLabelRowsTag[] = "rows";    // A key of DataSummary.label_rows.
// Is followed by a column's tag, and one of its ColumnSummary.levels.
constexpr char kPlacedLevelTag[] = "levl";

// A model of fewer rows in all could reveal them, whatever their categories.
constexpr int64_t kFewestPooledRows = 50;
constexpr int64_t kPooledRowsPerColumn = 3;

void AddValues(const v1::ColumnSummary& column, int place, StringCounts& out) {
  for (const v1::TextCount& value : column.text()) {
    out[SketchedValue(place, TextOf(value, /*as_written=*/true))] +=
        value.rows();
  }
  for (const std::string& placed : column.levels()) {
    out[absl::StrCat(kPlacedLevelTag, absl::Dec(place, absl::kZeroPad4),
                     placed)] = 1;
  }
}

void AddLabels(const v1::DataSummary& summary, StringCounts& out) {
  for (const std::string& label : summary.label_written()) {
    out[kWrittenLabelTag + label] = 1;
  }
  for (const double label : summary.label()) {
    std::string bytes(sizeof label, 0);
    std::memcpy(bytes.data(), &label, sizeof label);
    out[kNumberLabelTag + bytes] = 1;
  }
  for (const std::string& label : summary.label_text()) {
    out[kTextLabelTag + label] = 1;
  }
  for (const std::string& placed : summary.label_levels()) {
    out[kPlacedLabelTag + placed] = 1;
  }
  for (const auto& [label, rows] : summary.label_rows())
    out[kLabelRowsTag + label] = rows;
  if (summary.classes() > 0) {
    out[absl::StrCat(kClassesTag, summary.classes())] = 1;
  }
}

int64_t ChunksOf(const StringCounts& strings) {
  int64_t chunks = 0;
  for (const auto& [text, count] : strings) chunks += SketchChunks(text.size());
  return chunks;
}

void AddSize(const v1::ColumnSummary& column, std::vector<int64_t>& sizes) {
  const auto value = [](const v1::ExactSum& sum) {
    return ExactSum::FromProto(sum).value_or(ExactSum()).ToDouble();
  };
  const SizeSums own =
      SizeOfMeasurement(static_cast<double>(column.numbers()),
                        value(column.sum()), value(column.square_sum()));
  sizes.insert(sizes.end(), own.begin(), own.end());
}

absl::StatusOr<Tally> TallyTotals(
    const std::vector<const v1::ColumnSummary*>& columns,
    const v1::DataSummary& summary) {
  std::vector<int64_t> counts;
  std::vector<ExactSum> sums;
  for (const v1::ColumnSummary* column : columns) {
    StringCounts values;
    AddValues(*column, 0, values);
    counts.insert(
        counts.end(),
        {column->numbers(), column->texts(), column->missing(),
         column->has_sum() ? column->numbers() : 0, ChunksOf(values)});
    for (const v1::ExactSum* sum : {&column->sum(), &column->square_sum()}) {
      PARLEY_ASSIGN_OR_RETURN(sums.emplace_back(), ExactSum::FromProto(*sum));
    }
  }
  StringCounts labels;
  AddLabels(summary, labels);
  Tally tally;
  tally.SetCounts("rows", {summary.rows()});
  tally.SetCounts("relying", {summary.relies_on_pool() ? 1 : 0});
  tally.SetCounts("magnitudes", Magnitudes::CountsOf(summary));
  tally.SetCounts("counts", counts);
  tally.SetReals("sums", sums);
  std::vector<int64_t> sizes;
  for (const v1::ColumnSummary* column : columns) AddSize(*column, sizes);
  // The last one is the outcome, or else its time.
  AddSize(summary.response().empty() ? v1::ColumnSummary()
                                     : *summary.response().rbegin(),
          sizes);
  tally.SetCounts("sizes", sizes);
  tally.SetCounts("label_chunks", {ChunksOf(labels)});
  const v1::RowFlow& flow = summary.flow();
  tally.SetCounts("flow", {flow.offered(), flow.filtered_out(),
                           flow.incomplete(), flow.held_out(), flow.used()});
  return tally;
}

Tally TallyValues(const v1::SurveyQuestion& question,
                  const std::vector<const v1::ColumnSummary*>& columns,
                  const v1::DataSummary& summary) {
  StringCounts strings;
  std::vector<int64_t> others, marks;
  for (const v1::ColumnSummary* column : columns) {
    AddValues(*column, static_cast<int>(others.size()), strings);
    others.push_back(column->other_texts());
    marks.push_back(0);
    for (const v1::TextCount& value : column->text())
      marks.back() += MarkOfWord(TextOf(value, /*as_written=*/true));
  }
  if (question.values().labels()) AddLabels(summary, strings);
  Tally tally;
  tally.SetCounts("sketch", MakeSetSketch(strings, question.values().chunks()));
  tally.SetCounts("others", others);
  tally.SetCounts("marks", marks);
  for (int64_t& mark : marks)
    mark = static_cast<int64_t>(static_cast<uint64_t>(mark) * mark);
  tally.SetCounts("squared_marks", marks);
  return tally;
}

absl::Status TooManyValues() {
  return absl::InvalidArgumentError(absl::StrCat(
      "the clients have too many different text values and labels for "
      "privacy.secure_sum, which takes ",
      kMaxSketchChunks,
      " short ones: declare the categories in data.prepare.column and the "
      "labels in model.class_names, raise data.prepare.min_rows, or leave out "
      "columns with data.columns; ",
      kRegressionAdvice));
}

class SecureQuestionnaire final : public Questionnaire {
 public:
  SecureQuestionnaire(std::vector<v1::PrepareColumn> columns, bool labels,
                      bool finds_logicals, int64_t pooled_rows)
      : ways_(std::move(columns)),
        asks_labels_(labels),
        finds_logicals_(finds_logicals),
        pooled_rows_(pooled_rows) {
    question_.emplace().mutable_totals();
    question_->set_flow(true);
    if (pooled_rows_ > 1) question_->set_rare(v1::SurveyQuestion::NAME);
    question_->set_as_written(!ways_.empty());
    for (const auto& way : ways_) question_->add_columns(way.name());
  }

  std::optional<v1::SurveyQuestion> Question() const override {
    return question_;
  }

  absl::Status Take(const Tally& sum, int32_t clients) override {
    const v1::SurveyQuestion asked = *std::exchange(question_, std::nullopt);

    const std::vector<int64_t> marks = sum.Counts("marks");
    const std::vector<int64_t> squared_marks = sum.Counts("squared_marks");
    for (int i = 0;
         std::ssize(marks) == asked.columns_size() && i < asked.columns_size();
         ++i) {
      words_[asked.columns(i)].marks = marks[i];
      words_[asked.columns(i)].sites = clients;
      if (squared_marks.size() == marks.size())
        words_[asked.columns(i)].squared_marks = squared_marks[i];
    }
    return asked.has_totals() ? TakeTotals(sum, clients)
                              : TakeValues(asked, sum);
  }

  absl::StatusOr<FittedColumn> Fit(
      const v1::PrepareColumn& column) const override {
    const Pooled& pooled = columns_.at(column.name());
    auto fitted = FitColumn(column, {{"", &pooled.summed}, {"", &pooled.rest}});
    if (fitted.ok()) fitted->order = pooled.order;
    return fitted;
  }

  const v1::DataSummary* Labels() const override {
    return asks_labels_ ? &labels_ : nullptr;
  }

  DeclaredOrder LabelOrder() const override { return label_order_; }

  Warnings Doubts(const std::string& outcome) const override {
    Warnings warnings;
    for (auto [name, found] : words_) {
      found.withheld = columns_.at(name).rest.other_texts();
      std::ranges::move(CheckWords(name, found), std::back_inserter(warnings));
    }
    SizeSums sums;
    if (sizes_.size() != sums.size() * (ways_.size() + 1)) return warnings;
    for (size_t i = 0; i <= ways_.size(); ++i) {
      if (i < ways_.size() ? ways_[i].has_text() : outcome.empty()) continue;
      std::copy_n(&sizes_[sums.size() * i], sums.size(), sums.begin());
      std::ranges::move(
          CheckSizes(i < ways_.size() ? ways_[i].name() : outcome, sums),
          std::back_inserter(warnings));
    }
    return warnings;
  }

  Magnitudes SummedMagnitudes() const override { return magnitudes_; }

  const v1::RowFlow* Flow() const override { return flow_ ? &*flow_ : nullptr; }

 private:
  // A column as if two clients had it: one stands for those that have only
  // numbers and have summed them, and the other for everything else.
  struct Pooled {
    v1::ColumnSummary summed, rest;
    DeclaredOrder order;
  };

  absl::Status CheckSizeOfPool(const Tally& sum) {
    const std::vector<int64_t> relying = sum.Counts("relying");
    const std::vector<int64_t> rows = sum.Counts("rows");
    if (relying.size() != 1 || rows.size() != 1) return MalformedSurveySum();
    sites_rely_on_pool_ = relying[0] != 0;
    const int64_t fewest = std::max<int64_t>(
        kFewestPooledRows, kPooledRowsPerColumn * std::ssize(ways_));
    if (!sites_rely_on_pool_ || rows[0] >= fewest) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        "all sites together have fewer than ", fewest,
        " training rows, so a model of ", ways_.size(),
        " columns could reveal them; add sites, or select fewer columns with "
        "data.columns"));
  }

  absl::Status TakeTotals(const Tally& sum, int32_t clients) {
    const std::vector<int64_t> counts = sum.Counts("counts");
    const std::vector<ExactSum> sums = sum.Reals("sums");
    const std::vector<int64_t> label_chunks = sum.Counts("label_chunks");
    const auto possible = [](int64_t count) { return count >> 40 == 0; };
    if (counts.size() != kColumnCounts * ways_.size() ||
        sums.size() != 2 * ways_.size() || label_chunks.size() != 1 ||
        !absl::c_all_of(counts, possible) || !possible(label_chunks[0])) {
      return MalformedSurveySum();
    }
    if (const std::vector<int64_t> flow = sum.Counts("flow");
        flow.size() == 5) {
      flow_.emplace().set_offered(flow[0]);
      flow_->set_filtered_out(flow[1]);
      flow_->set_incomplete(flow[2]);
      flow_->set_held_out(flow[3]);
      flow_->set_used(flow[4]);
    }
    PARLEY_RETURN_IF_ERROR(CheckSizeOfPool(sum));
    sizes_ = sum.Counts("sizes");
    magnitudes_ = Magnitudes(sum.Counts("magnitudes"));
    v1::SurveyQuestion next;
    next.set_flow(true);
    next.set_as_written(!ways_.empty());
    int64_t chunks = asks_labels_ ? label_chunks[0] : 0;
    for (size_t i = 0; i < ways_.size(); ++i) {
      const v1::PrepareColumn& way = ways_[i];
      const int64_t* const count = &counts[kColumnCounts * i];
      auto& [summed, rest, order] = columns_[way.name()];
      summed.set_name(way.name());
      summed.set_numbers(count[kSummed]);
      if (count[kSummed] > 0) {
        *summed.mutable_sum() = sums[2 * i].ToProto();
        *summed.mutable_square_sum() = sums[2 * i + 1].ToProto();
      }
      rest.set_name(way.name());
      rest.set_numbers(count[kNumbers] - count[kSummed]);
      rest.set_texts(count[kTexts]);
      rest.set_missing(count[kMissing]);
      // A column of 0 and 1 may be written in words, which a formula shows.
      const bool binary =
          finds_logicals_ &&
          WideOf(sums[2 * i]).Round() == WideOf(sums[2 * i + 1]).Round();
      if (way.has_text() ||
          (!way.has_number() && (count[kTexts] > 0 || binary))) {
        next.add_columns(way.name());
        chunks += count[kChunks];
      }
    }
    if (chunks == 0) return absl::OkStatus();
    // The union has between `chunks` / `clients` and `chunks` chunks.
    if (chunks > kMaxSketchChunks * clients) return TooManyValues();
    next.mutable_values()->set_chunks(std::min(chunks, kMaxSketchChunks));
    next.mutable_values()->set_labels(asks_labels_);
    if (pooled_rows_ > 1 && !next.columns().empty()) {
      next.set_rare(v1::SurveyQuestion::NAME);
    }
    question_ = std::move(next);
    return absl::OkStatus();
  }

  absl::Status TakeValues(const v1::SurveyQuestion& asked, const Tally& sum) {
    const std::vector<int64_t> others = sum.Counts("others");
    if (std::ssize(others) != asked.columns_size()) return MalformedSurveySum();
    const std::optional<StringCounts> strings =
        ReadSetSketch(sum.Counts("sketch"), asked.values().chunks());
    if (!strings) {
      if (asked.values().chunks() == kMaxSketchChunks) return TooManyValues();
      return absl::InvalidArgumentError(
          "the clients' text values and labels cannot be decoded from their "
          "secure sum. If no client's data has changed during the survey, "
          "declare the categories in data.prepare.column and the labels in "
          "model.class_names");
    }
    if (asked.rare() == v1::SurveyQuestion::NAME) {
      question_.emplace(asked).set_rare(v1::SurveyQuestion::COUNT);
      for (const auto& [text, sites] : *strings)
        question_->add_named(Checksum(text));
      return absl::OkStatus();
    }
    for (int i = 0; i < asked.columns_size(); ++i) {
      columns_[asked.columns(i)].rest.set_other_texts(others[i]);
    }
    for (const auto& [text, count] : *strings) {
      if (text.starts_with(kLabelRowsTag)) {
        if (!sites_rely_on_pool_ || count >= kFewestOfClass) continue;
        return absl::FailedPreconditionError(
            "a class of the outcome has only one or two training rows at all "
            "sites together, and the model would reveal them; ask the sites to "
            "merge or remove their rarest classes");
      }
      if (text.size() < kTagBytes || !TakeString(asked, text, count)) {
        return MalformedSurveySum();
      }
    }
    absl::c_sort(*labels_.mutable_label());
    std::ranges::sort(*labels_.mutable_label_written(), {}, ValueOfCode);
    return absl::OkStatus();
  }

  // Returns false if the string is malformed.
  bool TakeString(const v1::SurveyQuestion& asked, const std::string& text,
                  int64_t count) {
    const std::string tag = text.substr(0, kTagBytes);
    const std::string value = text.substr(kTagBytes);
    if (tag == kNumberLabelTag) {
      double label = NAN;
      if (value.size() == sizeof label) {
        std::memcpy(&label, value.data(), sizeof label);
      }
      labels_.add_label(label);
      return std::isfinite(label);
    }
    if (!IsUtf8(value)) return false;
    if (tag == kTextLabelTag || tag == kWrittenLabelTag) {
      tag == kTextLabelTag ? labels_.add_label_text(value)
                           : labels_.add_label_written(value);
      return true;
    }
    if (tag == kPlacedLabelTag) {
      label_order_.Add(value, count);
      return true;
    }
    const bool placed = tag == kPlacedLevelTag && value.size() > kTagBytes;
    const std::string column_tag = placed ? value.substr(0, kTagBytes) : tag;
    int number;
    if (!absl::SimpleAtoi(tag == kClassesTag ? value : column_tag, &number)) {
      return false;
    }
    if (tag == kClassesTag) {
      labels_.set_classes(std::max<int64_t>(labels_.classes(), number));
      return true;
    }
    if (number < 0 || number >= asked.columns_size()) return false;
    if (placed) {
      columns_[asked.columns(number)].order.Add(value.substr(kTagBytes), count);
      return true;
    }
    v1::ColumnSummary& column = columns_[asked.columns(number)].rest;
    if (count < pooled_rows_ && count > 0) {
      // FitColumn refuses a total that has wrapped around.
      column.set_other_texts(static_cast<int64_t>(
          static_cast<uint64_t>(column.other_texts()) + count));
      return true;
    }
    words_[asked.columns(number)].rows[value] = count;
    v1::TextCount& added = *column.add_text();
    added.set_text(TableCell::Read(value).CategoryByValue());
    added.set_rows(count);
    if (added.text() != value) added.set_written(value);
    // A site reports a zero fraction only if it also has the number without.
    if (IsCode(value) || WithoutZeroFraction(value) != value)
      column.set_as_written(true);
    return true;
  }

  const std::vector<v1::PrepareColumn> ways_;
  const bool asks_labels_;
  const bool finds_logicals_;
  // The rows that a category needs in total, or 0 if only the sites withhold.
  const int64_t pooled_rows_;
  std::optional<v1::SurveyQuestion> question_;
  std::map<std::string, Pooled> columns_;
  std::map<std::string, PooledWords> words_;  // By column.

  bool sites_rely_on_pool_ = false;  // For DataSummary.relies_on_pool of any.
  std::vector<int64_t> sizes_;
  Magnitudes magnitudes_;
  v1::DataSummary labels_;
  DeclaredOrder label_order_;
  std::optional<v1::RowFlow> flow_;
};

}  // namespace

std::unique_ptr<Questionnaire> MakeSecureQuestionnaire(
    const v1::RunConfig& config, std::vector<v1::PrepareColumn> columns) {
  const bool labels = TargetKindOf(config.model()) != TargetKind::kReal &&
                      config.model().class_names().empty();
  return std::make_unique<SecureQuestionnaire>(
      std::move(columns), labels, !config.data().formula().empty(),
      PoolsCategories(config) ? config.data().prepare().min_rows() : 0);
}

std::string SketchedValue(int place, const std::string& value) {
  return absl::StrCat(absl::Dec(place, absl::kZeroPad4), value);
}

absl::StatusOr<Tally> TallySummary(const v1::SurveyQuestion& question,
                                   const v1::DataSummary& summary) {
  if (!(question.has_totals() || question.has_values()) ||
      question.columns_size() > kMaxSurveyedColumns ||
      question.values().chunks() > kMaxSketchChunks) {
    return InvalidSurveyQuestion();
  }
  std::map<absl::string_view, const v1::ColumnSummary*> unasked;
  for (const v1::ColumnSummary& column : summary.column()) {
    unasked[column.name()] = &column;
  }
  std::vector<const v1::ColumnSummary*> columns;
  for (const std::string& name : question.columns()) {
    const auto column = unasked.extract(name);
    if (column.empty()) return InvalidSurveyQuestion();
    columns.push_back(column.mapped());
  }
  if (question.has_totals()) return TallyTotals(columns, summary);
  return TallyValues(question, columns, summary);
}

}  // namespace parley
