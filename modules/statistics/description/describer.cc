#include "modules/statistics/description/describer.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "common/wire/warnings.h"
#include "modules/statistics/description/correlations.h"
#include "modules/statistics/description/pooled_cells.h"
#include "modules/statistics/description/quartiles.h"
#include "modules/statistics/description/site_comparison.h"
#include "modules/statistics/description/site_description.h"
#include "modules/statistics/description/survival_curves.h"
#include "modules/statistics/description/survival_result.h"
#include "modules/statistics/description/weighted_sums.h"
#include "modules/statistics/description/weighted_table.h"
#include "modules/statistics/fit/result_notes.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

constexpr int64_t kMostBinsOfColumn = 256;
constexpr int64_t kLeastBinsOfColumn = 8;  // Fewer say little about quartiles.
constexpr int64_t kMostBinsOfAnswer = 20'000;
constexpr int64_t kChunksOfLevels = 500;  // For each column.
constexpr int kMostRefinements = 6;

// Returns the number of histograms in one site's answer, but at least 1.
int64_t HistogramsOf(const v1::DescribeQuestion& question) {
  return std::max<int64_t>(1, PlaceOfLogRank(question) / 2);
}

v1::RowFlow FlowOfTable(const DescriptionCounts& counts) {
  v1::RowFlow flow;
  flow.set_filtered_out(counts.Get(Counted::kFilteredOut));
  flow.set_incomplete(counts.Get(Counted::kSkipped));
  flow.set_used(counts.Get(Counted::kRows));
  flow.set_offered(flow.filtered_out() + flow.incomplete() + flow.used());
  return flow;
}

// Each row that the table has followed is in one cell of the curves, unless its
// time lies beyond the longest grid.
bool CoversFollowedRows(const v1::DescribeQuestion& question,
                        const DescriptionCounts& table,
                        const DescriptionCounts& curves) {
  int64_t uncovered = 0;
  for (int group = 0; group < question.groups_size(); ++group) {
    uncovered += table.Get(Counted::kFollowed, 0, group);
  }
  for (const auto& [cell, rows] : curves.counts) uncovered -= rows;
  return uncovered == 0 || (uncovered > 0 && question.decade() == kMaxDecade);
}

// Likewise for the weights, each of which is rounded to a unit.
bool CoversWeights(const v1::DescribeQuestion& question,
                   const DescriptionCounts& table,
                   const DescriptionCounts& curves) {
  double uncovered = 0;
  for (int i = static_cast<int>(question.power()) - 1;
       i < question.weight_totals_size(); i += 2) {
    uncovered += kUnitsOfWeightTotal *
                 table.products[kPlaceOfWeightTotals + i].ToDouble() /
                 question.weight_totals(i);
  }
  for (const auto& [cell, units] : curves.counts)
    uncovered -= static_cast<double>(units);
  return std::abs(uncovered) <= static_cast<double>(table.Get(Counted::kRows));
}

absl::Status DescribedRowsChanged(const char* results) {
  return absl::FailedPreconditionError(absl::StrCat(
      "a site's rows have changed during the description, so its ", results,
      " would not match its table; describe the data again"));
}

}  // namespace

absl::StatusOr<Describer> Describer::Create(
    DescriptionOptions options,
    std::map<std::string, v1::DescribeAnswer> names) {
  Describer describer;
  v1::DescribeQuestion& question = describer.question_;
  question.set_step(v1::DescribeQuestion::KINDS);
  std::set<std::string> known;
  std::string target;
  for (const auto& [site, answer] : names) {
    if (target.empty()) target = answer.target();
    for (const std::string& column : answer.columns()) {
      if (known.insert(column).second) question.add_columns(column);
    }
  }
  if (known.size() > kMaxDescribedColumns) {
    return absl::InvalidArgumentError(
        absl::StrCat("the sites have ", known.size(),
                     " different columns, but a ", "description takes at most ",
                     kMaxDescribedColumns, ": list them in data.columns"));
  }
  for (const auto& [site, answer] : names) known.insert(answer.target());
  for (const std::string& column : options.categorical) {
    if (known.contains(column) || options.level_order.contains(column))
      continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "describe.categorical or data.prepare.column names ", column,
        ", which no site has: it is misspelled, ignored or not in "
        "data.columns"));
  }
  if (options.secure) {
    // Five counts and SizeSums for each column, one for each decade, and
    // room for too many classes and groups.
    question.set_chunks(9 * (question.columns_size() + 1) + 2 * kMaxDecade + 1 +
                        4 * kMaxDescribedClasses *
                            SketchChunks(kMaxLevelBytes));
  }
  for (const std::string& name : question.columns()) {
    describer.columns_.push_back({name});
  }
  describer.columns_.push_back({target});
  describer.options_ = std::move(options);
  describer.names_ = std::move(names);
  PARLEY_RETURN_IF_ERROR(RefuseBadData(describer.SiteWarnings()));
  return describer;
}

Warnings Describer::SiteWarnings() const {
  std::map<std::string, Warnings> warnings;
  for (const auto& [name, names] : names_)
    warnings[name] = WarningsOfSite(names.warnings());
  return WarningsOfSites(warnings);
}

std::string Describer::purpose() const {
  std::string purpose = "describe";
  purpose += static_cast<char>('a' + question_.step());
  if (refinements_ > 0) purpose += static_cast<char>('a' + refinements_);
  purpose.append(question_.power(), 'w');
  return purpose;
}

absl::Status Describer::Take(
    const std::map<std::string, DescriptionCounts>& answers,
    const std::vector<std::string>& sites) {
  DescriptionCounts sum;
  for (const auto& [site, answer] : answers) sum.Merge(answer);
  switch (question_.step()) {
    case v1::DescribeQuestion::KINDS:
      return TakeKinds(sum);
    case v1::DescribeQuestion::LEVELS:
      TakeLevels(sum);
      break;
    case v1::DescribeQuestion::SIZE:
      TakeSize(sum, std::ssize(sites));
      break;
    case v1::DescribeQuestion::TABLE:
      sites_ = sites;
      by_site_ = answers;
      PARLEY_RETURN_IF_ERROR(CheckTable(sum));
      return TakeTable(std::move(sum));
    case v1::DescribeQuestion::QUARTILES:
      TakeHistograms(question_, sum, sum_);
      ++refinements_;
      return AskAfterTable();
    default:
      if (sites.size() == sites_.size()) {
        return question_.step() == v1::DescribeQuestion::CURVES
                   ? TakeCurves(sum)
                   : TakeProducts(std::move(sum));
      }
      // The table and what follows it must be of the same sites.
      question_.set_step(v1::DescribeQuestion::TABLE);
      question_.set_chunks(0);
      question_.clear_variables();
      question_.clear_power();
      question_.clear_weight_totals();
  }
  return absl::OkStatus();
}

absl::Status Describer::TakeKinds(const DescriptionCounts& sum) {
  kinds_ = sum;
  const int target = question_.columns_size();
  const int by = IndexOfColumn(question_, options_.table_by);
  for (int i = 0; i <= target; ++i) {
    DescribedColumn& column = columns_[i];
    column.dates = sum.Get(Counted::kHasDates, i) > 0;
    column.order = options_.level_order[column.name];
    question_.add_categorical(sum.Get(Counted::kHasTexts, i) > 0 ||
                              sum.Get(Counted::kHasManyValues, i) == 0 ||
                              options_.categorical.contains(column.name) ||
                              column.name == options_.by ||
                              column.name == options_.table_by ||
                              (i == target && options_.target_has_classes));
  }
  const auto too_many = [](const char* field, const std::string& name) {
    return absl::InvalidArgumentError(absl::StrCat(
        field, " is ", name, ", which has more than ", kMaxDescribedClasses,
        " different values across the sites; choose a column of groups"));
  };
  const auto classes = OrderLevels(by, sum.Texts(Counted::kHasClass));
  if (classes.size() > kMaxDescribedClasses) {
    if (!options_.table_by.empty()) {
      return too_many("describe.by", options_.table_by);
    }
  } else if (question_.categorical(by)) {
    question_.mutable_classes()->Assign(classes.begin(), classes.end());
  }
  if (options_.curves) {
    const auto groups = options_.by.empty()
                            ? std::vector<std::string>{"all"}
                            : OrderLevels(IndexOfColumn(question_, options_.by),
                                          sum.Texts(Counted::kHasGroup));
    if (groups.size() > kMaxDescribedClasses) {
      return too_many("describe.survival.by", options_.by);
    }
    question_.mutable_groups()->Assign(groups.begin(), groups.end());
  }
  for (int decade = -kMaxDecade; decade <= kMaxDecade; ++decade) {
    if (sum.Get(Counted::kHasDecade, decade + kMaxDecade) == 0) continue;
    question_.set_decade(decade);
  }
  if (options_.secure) {
    question_.set_step(v1::DescribeQuestion::LEVELS);
    question_.set_chunks(std::min(
        kMaxSketchChunks,
        kChunksOfLevels * (absl::c_count(question_.categorical(), true) + 2)));
  } else if (options_.secure) {
    AskForSize();
  } else {
    question_.set_step(v1::DescribeQuestion::TABLE);
  }
  const int64_t bins = kMostBinsOfAnswer / HistogramsOf(question_);
  question_.set_bins(
      bins < kLeastBinsOfColumn ? 0 : std::min(bins, kMostBinsOfColumn));
  return absl::OkStatus();
}

std::vector<std::string> Describer::OrderLevels(
    int column, const StringCounts& levels, v1::Provenance* provenance) const {
  std::vector<std::string> names = SortedLevels(levels, columns_[column].order);
  if (!columns_[column].order.empty()) return names;
  DeclaredOrder order;
  for (const DescriptionCounts* counts : {&kinds_, &sum_}) {
    for (const auto& [placed, sites] :
         counts->Texts(Counted::kPlaced, column)) {
      order.Add(placed, sites);
    }
  }
  const std::string doubt =
      order.Sort("column " + columns_[column].name, names);
  if (provenance != nullptr && !doubt.empty())
    AddPublicWarnings({PublicWarning("column_values", "", doubt)},
                      provenance->mutable_warnings());
  return names;
}

void Describer::TakeLevels(const DescriptionCounts& sum) {
  kinds_.Merge(sum);
  for (int i = 0; i < question_.categorical_size(); ++i) {
    v1::DescribeQuestion::Levels& levels = *question_.add_levels();
    for (const auto& [name, sites] : sum.Texts(Counted::kHasLevel, i)) {
      levels.add_names(name);
    }
  }
  AskForSize();
}

void Describer::AskForSize() {
  question_.set_step(v1::DescribeQuestion::SIZE);
  question_.set_chunks(2);
}

void Describer::TakeSize(const DescriptionCounts& sum, int64_t sites) {
  question_.set_step(v1::DescribeQuestion::TABLE);
  // The sums share the message with the sketch. One takes as much as 1.5
  // chunks.
  const int64_t room =
      kMaxSketchChunks - 3 * static_cast<int64_t>(NumberOfSums(question_)) / 2;
  const int64_t others = sum.Get(Counted::kOtherChunks);
  const int64_t chunks = others + sum.Get(Counted::kBinChunks);
  question_.set_chunks(std::clamp<int64_t>(chunks, 1, room));
  if (chunks <= room) return;
  const int64_t bin_chunks = SketchChunks(4 + 2 * sizeof(double));
  const int64_t bins =
      (room - others) / (sites * HistogramsOf(question_) * bin_chunks);
  question_.set_bins(bins < kLeastBinsOfColumn
                         ? 0
                         : std::min<int64_t>(bins, question_.bins()));
}

absl::Status Describer::CheckTable(const DescriptionCounts& sum) const {
  Warnings warnings = SiteWarnings();
  v1::Provenance outcomes;
  for (const std::string& name : sites_) {
    v1::Provenance::Site& site = *outcomes.add_sites();
    site.set_name(name);
    if (names_.contains(name)) site.set_outcome(names_.at(name).target());
  }
  if (const std::string text = DifferentOutcomes(outcomes); !text.empty())
    warnings.push_back(PublicWarning(kDifferentOutcomes, "", text));
  for (int i = 0; i < std::ssize(columns_); ++i) {
    const std::string& name = columns_[i].name;
    if (sum.Get(Counted::kNotNumbers, i) > 0) {
      warnings.push_back(PublicWarning(
          kSitesDisagree, name, "column ", name,
          " has text such as <3 among its numbers, without which its "
          "statistics would be biased; a site can read its file as "
          "csv:FILE,replace=",
          name, ":TEXT=NUMBER (NA for a missing value), or add confirm=", name,
          " to leave such text out; if the numbers are codes, use "
          "--categorical"));
    }
    std::ranges::move(options_.secure
                          ? CompareSummedSites(question_, kinds_, sum,
                                               std::ssize(sites_), i, name)
                          : CompareDescribedSites(question_, by_site_, i, name),
                      std::back_inserter(warnings));
  }
  return RefuseBadData(warnings);
}

absl::Status Describer::TakeTable(DescriptionCounts sum) {
  sum_ = std::move(sum);
  if (options_.secure) {
    if (sum_.Get(Counted::kRows) < options_.min_rows) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the sites together have fewer rows to describe than min_rows, which "
          "is ",
          options_.min_rows));
    }
    SuppressPooledCells(question_, IndexOfColumn(question_, options_.table_by),
                        options_.min_rows, sum_);
  }
  return AskAfterTable();
}

absl::Status Describer::TakeProducts(DescriptionCounts sum) {
  sum_.products = std::move(sum.sums);
  if (sum_.products[0].ToDouble() !=
      static_cast<double>(sum_.Get(Counted::kRows)))
    return DescribedRowsChanged("sums");
  for (int i = 0; !options_.weights.empty() && i < 2 * question_.groups_size();
       ++i) {
    // The sites need only a scale. A small group's makes all of its cells 0.
    int exponent = 300;
    if (sum_.Get(Counted::kFollowed, 0, i / 2) >= options_.min_rows)
      std::frexp(sum_.products[kPlaceOfWeightTotals + i].ToDouble(), &exponent);
    question_.add_weight_totals(std::ldexp(1.0, exponent));
  }
  if (question_.step() == v1::DescribeQuestion::PAIRS)
    SuppressPairs(question_, IndexOfColumn(question_, options_.table_by),
                  options_.min_rows, sum_);
  AskForCurves();
  return absl::OkStatus();
}

absl::Status Describer::TakeCurves(const DescriptionCounts& sum) {
  const auto power = static_cast<int>(question_.power());
  if (!(power == 0 ? CoversFollowedRows : CoversWeights)(question_, sum_, sum))
    return DescribedRowsChanged("survival curves");
  const auto cells = static_cast<int>(question_.chunks());
  for (int i = 0; i < cells; ++i) sum_.AddCell(power * cells + i, sum.Cell(i));
  done_ = options_.weights.empty() || power == 2;
  if (!done_) question_.set_power(power + 1);
  return absl::OkStatus();
}

absl::Status Describer::AskAfterTable() {
  if (options_.secure && refinements_ < kMostRefinements) {
    const v1::DescribeQuestion before = question_;
    question_.set_step(v1::DescribeQuestion::QUARTILES);
    AskForQuartiles(sum_, question_);
    if (!question_.histograms().empty() &&
        question_.SerializeAsString() != before.SerializeAsString()) {
      return absl::OkStatus();
    }
  }
  question_.clear_histograms();
  if (options_.correlations || !options_.weights.empty())
    return AskForProducts();
  AskForCurves();
  return absl::OkStatus();
}

bool Describer::IsCorrelated(int column) const {
  if (options_.categorical.contains(columns_[column].name)) return false;
  if (kinds_.Get(Counted::kHasTexts, column) == 0) return true;
  int64_t truths = 0;
  for (const auto& [level, rows] : sum_.Texts(Counted::kLevel, column)) {
    if (!TruthOf(level)) return false;
    truths += rows;
  }
  return truths > 0;
}

absl::Status Describer::AskForProducts() {
  const bool pairs = options_.weights.empty();
  question_.set_step(pairs ? v1::DescribeQuestion::PAIRS
                           : v1::DescribeQuestion::WEIGHTED);
  question_.set_chunks(1);
  const int by = question_.classes().empty()
                     ? -1
                     : IndexOfColumn(question_, options_.table_by);
  const int size = question_.categorical_size();
  for (int place = 0; place < size; ++place) {
    const int i = (place + size - 1) % size;  // The outcome comes first.
    const std::string& name = columns_[i].name;
    if (name.empty() ||
        (pairs ? !IsCorrelated(i) : i == by || name == options_.weights))
      continue;
    v1::DescribeQuestion::Variable& variable = *question_.add_variables();
    variable.set_column(i);
    for (const std::string& level :
         OrderLevels(i, sum_.Texts(Counted::kLevel, i)))
      variable.add_levels(level);
  }
  const int found = question_.variables_size();
  if (pairs && (found < 2 || found > kMaxCorrelatedColumns)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "describe.correlations needs from 2 to ", kMaxCorrelatedColumns,
        " numeric columns, but the data has ", found,
        ": list them with --column or data.columns"));
  }
  question_.set_contrasts(!pairs && sites_.size() > 1 &&
                          question_.classes_size() > 1);
  if (NumberOfSums(question_) > kMaxProductSums) question_.clear_contrasts();
  if (NumberOfSums(question_) <= kMaxProductSums) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the table of describe.weights would have over ",
                   kMaxProductSums / kSumsOfCell,
                   " cells: list fewer columns with --column or data.columns"));
}

void Describer::AskForCurves() {
  question_.set_step(v1::DescribeQuestion::CURVES);
  done_ = question_.groups().empty();
  if (!done_) question_.set_chunks(NumberOfTimeCells(options_, question_));
}

void Describer::NoteColumns(v1::Provenance& provenance,
                            ResultNotes& notes) const {
  if (!options_.time.empty()) {
    Omit(options_.time, "Table 1 does not show the time of follow-up",
         provenance.add_dropped_columns());
  }
  for (int i = 0; i < std::ssize(columns_); ++i) {
    const std::string& name = columns_[i].name;
    if (const int64_t texts = sum_.Get(Counted::kNotNumbers, i); texts > 0) {
      AddPublicWarnings(
          {PublicWarning(
              "column_values", name, "column ", name,
              " has text instead of a number in ", texts,
              texts == 1 ? " row" : " rows",
              ", which its statistics leave out. A site can correct them, or "
              "read "
              "its file as "
              "csv:FILE,replace=COLUMN:OLD=NEW; if the numbers are codes, use "
              "--categorical")},
          provenance.mutable_warnings());
    }
    if (!question_.categorical(i)) continue;
    const StringCounts levels = sum_.Texts(Counted::kLevel, i);
    if (const std::string doubt =
            DoubtSpellings("the values", SortedLevels(levels));
        !doubt.empty()) {
      notes.Caution("column_values", name, "in ", name, ", ", doubt,
                    ", and are counted separately.");
    }
    int64_t withheld = sum_.Present(i, 0);
    for (const auto& [level, rows] : levels) withheld -= rows;
    if (withheld <= 0) continue;
    v1::Provenance::Merge& merge = *provenance.add_merged_categories();
    merge.set_column(name);
    merge.set_into("(withheld)");
    merge.set_reason("they are rare, or would reveal a rare one");
    if (2 * withheld > sum_.Present(i, 0) &&
        kinds_.Get(Counted::kHasTexts, i) > 0 &&
        kinds_.Get(Counted::kHasManyValues, i) > 0) {
      AddPublicWarnings(
          {PublicWarning(
              "column_values", name, "column ", name,
              " has text, so each of its many values is a category, and most "
              "are "
              "withheld. If it holds numbers or dates, the sites must replace "
              "the "
              "text, or read their files as csv:FILE,dates=day_first or "
              "month_first")},
          provenance.mutable_warnings());
    }
  }
}

void Describer::NoteSites(v1::Provenance& provenance,
                          ResultNotes& notes) const {
  for (const auto& [name, names] : names_) {
    if (!absl::c_linear_search(sites_, name)) continue;
    const auto counts = by_site_.find(name);
    const bool known = !options_.secure && counts != by_site_.end();
    if (known && counts->second.Get(Counted::kSmallSites) > 0) {
      Omit(name, "it has fewer rows than min_rows",
           provenance.add_omitted_sites());
      continue;
    }
    v1::Provenance::Site& site = *provenance.add_sites();
    site.set_name(name);
    site.set_outcome(names.target());
    if (known) {
      *site.mutable_flow() = FlowOfTable(counts->second);
    }
    std::vector<std::string> lacking;
    for (const std::string& column : question_.columns()) {
      if (!absl::c_linear_search(names.columns(), column)) {
        lacking.push_back(column);
      }
    }
    if (names.target().empty() && !columns_.back().name.empty()) {
      lacking.emplace_back("the outcome");
    }
    if (!lacking.empty()) {
      notes.Caution("columns_lacking", name,
                    "these columns count as missing at ", name,
                    ", which lacks them: ", absl::StrJoin(lacking, ", "), ".");
    }
  }
  AddPublicWarnings(SiteWarnings(), provenance.mutable_warnings());
  provenance.set_outcome(columns_.back().name);
  if (const int64_t small = sum_.Get(Counted::kSmallSites); small > 0) {
    notes.Caution(
        kSiteLeftOut, "", small, small == 1 ? " site is" : " sites are",
        " left out of all numbers for having fewer rows than min_rows.");
  }
  if (sum_.Get(Counted::kRows) == 0) {
    provenance.clear_flow();
    provenance.set_flow_unknown("every site has fewer than min_rows");
    return;
  }
  AddFlow(FlowOfTable(sum_), provenance.mutable_flow());
}

Json Describer::Result(const std::map<std::string, std::string>& absent) const {
  v1::Provenance provenance = options_.provenance;
  for (const auto& [name, reason] : absent) {
    Omit(name, reason, provenance.add_omitted_sites());
  }
  ResultNotes notes;
  NoteSites(provenance, notes);
  NoteColumns(provenance, notes);
  std::vector<DescribedColumn> columns = columns_;
  for (int i = 0; i < std::ssize(columns); ++i) {
    columns[i].order =
        OrderLevels(i, sum_.Texts(Counted::kLevel, i), &provenance);
  }
  Json result = Json::Object();
  result.Set("version", 1)
      .Set("target", columns_.back().name)
      .Set("min_rows", options_.min_rows)
      .Set("sites", Json::Array(sites_))
      .Set("provenance", ProvenanceToJson(provenance));
  AddTableOne(options_, question_, columns, sum_, by_site_, result, notes);
  if (!options_.weights.empty()) {
    notes.Add("This table and its tests are not weighted.");
    result.Set("weighted", WeightedTableResult(options_, question_, columns,
                                               sum_, std::ssize(sites_)));
  } else if (options_.correlations) {
    result.Set("correlations",
               CorrelationsResult(options_, question_, columns, sum_));
  }
  if (options_.curves) {
    result.Set(
        "survival",
        SurvivalResult(options_, question_,
                       columns_[IndexOfColumn(question_, options_.by)], sum_));
  }
  notes.WriteTo(result);
  return result;
}

absl::StatusOr<Json> DescribeTables(
    const DescriptionOptions& options,
    const std::map<std::string, SiteTable>& tables) {
  std::map<std::string, v1::DescribeAnswer> names;
  std::vector<std::string> sites;
  for (const auto& [site, table] : tables) {
    absl::StatusOr<v1::DescribeAnswer> named = NameSiteColumns(options, table);
    if (!named.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat(site, ": ", named.status().message()));
    }
    AddPublicWarnings(table.warnings, named->mutable_warnings());
    names[site] = *std::move(named);
    sites.push_back(site);
  }
  PARLEY_ASSIGN_OR_RETURN(Describer describer,
                          Describer::Create(options, std::move(names)));
  while (!describer.done()) {
    std::map<std::string, DescriptionCounts> answers;
    for (const auto& [site, table] : tables) {
      PARLEY_ASSIGN_OR_RETURN(
          answers[site], DescribeSite(options, describer.question(), table));
    }
    PARLEY_RETURN_IF_ERROR(describer.Take(answers, sites));
  }
  return describer.Result();
}

}  // namespace parley
