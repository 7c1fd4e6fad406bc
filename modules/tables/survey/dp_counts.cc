#include "modules/tables/survey/dp_counts.h"

#include <cmath>
#include <map>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "common/base/status_macros.h"
#include "common/config/dp_target.h"
#include "common/config/run_queries.h"
#include "common/privacy/noise.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/noisy_scale.h"
#include "modules/tables/survey/questionnaire.h"
#include "modules/tables/survey/survey.h"

namespace parley {
namespace {

absl::Status CheckDpQuestion(const v1::RunConfig& config,
                             const v1::SurveyQuestion& question) {
  const v1::SurveyQuestion::Spreads& spreads = question.spreads();
  const int columns = CountedColumns(question);
  const bool valid_spreads =
      columns > 0 && spreads.centres_size() == columns &&
      spreads.radii_size() == columns &&
      absl::c_all_of(spreads.centres(),
                     [](double x) { return std::isfinite(x); }) &&
      absl::c_all_of(spreads.radii(),
                     [](double x) { return x > 0 && std::isfinite(x); });
  const bool valid = config.privacy().has_dp() &&
                     (question.has_magnitudes() || valid_spreads) &&
                     question.share() >= 0.01 && question.share() <= 1 &&
                     question.columns_size() <= kMaxSurveyedColumns &&
                     (columns == 0 || config.data().has_prepare()) &&
                     (!question.target() || HasSquaredLoss(config.model()));
  return valid ? absl::OkStatus() : InvalidSurveyQuestion();
}

// Adds up rows. In each column, a row has weights that are not negative and add
// up to at most 1, so their norm and that of any mean of rows is at most 1.
class UnitCounter {
 public:
  explicit UnitCounter(const v1::SurveyQuestion& question)
      : question_(question),
        width_(question.has_magnitudes() ? kMagnitudeBins : kSpreadBins),
        bins_(width_ * CountedColumns(question)) {}

  // `rows` is the number of rows of the value's unit.
  void Add(int column, const TableCell& cell, bool log, int64_t rows) {
    if (cell.WithNone(false).missing()) return;
    double x = 0;
    const bool number = ReadPrepared(cell, log, x) == nullptr;
    uint64_t* const bins = &bins_[column * width_];
    if (question_.has_magnitudes()) {
      bins[number ? MagnitudeBin(x) : kTextBin] += kOne / rows;
    } else if (number) {
      const auto weights = SpreadWeights(x, question_.spreads().centres(column),
                                         question_.spreads().radii(column));
      for (int i = 0; i < kSpreadBins; ++i) {
        bins[i] += static_cast<uint64_t>(weights[i] * kOne) / rows;
      }
    }
  }

  ExactCounts Finish(int64_t units) const {
    std::vector<int64_t> bins;
    for (const uint64_t bin : bins_) {
      bins.push_back(static_cast<int64_t>(bin / (kOne / kCountScale)));
    }
    ExactCounts exact;
    exact.counts.SetCounts("bins", bins);
    exact.counts.SetCounts("blanks", std::vector<int64_t>(kBlankCounts));
    int parts = CountedColumns(question_);
    if (question_.has_magnitudes()) {
      exact.counts.SetCounts("units", {units * kCountScale});
      ++parts;
    }
    // Rounding can change each bin by one more step.
    exact.clip_norm = std::sqrt(parts) + std::sqrt(bins.size()) / kCountScale;
    return exact;
  }

 private:
  // The bins are integers, so that a unit's part does not depend on the others.
  static constexpr uint64_t kOne = uint64_t{1} << 30;

  const v1::SurveyQuestion& question_;
  const size_t width_;
  std::vector<uint64_t> bins_;
};

// Calls `take` for each row that training would use, with its person's ID.
absl::Status ForEachCountedRow(
    const CsvOptions& csv,
    absl::FunctionRef<void(const CsvRows&, const std::string&)> take) {
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) return absl::OkStatus();
    take(rows, layout.unit ? std::string(rows.row().field(*layout.unit)) : "");
  }
}

// Where a question's column is among the features, and how it is read.
struct CountedColumn {
  size_t feature;
  bool log;
};

absl::StatusOr<std::vector<CountedColumn>> FindCountedColumns(
    const CsvOptions& csv, const v1::Prepare& prepare,
    const v1::SurveyQuestion& question) {
  PARLEY_ASSIGN_OR_RETURN(const CsvRows rows, CsvRows::Open(csv));
  std::map<std::string, size_t> unasked;
  size_t feature = 0;
  for (const std::string& name :
       csv.columns.empty() ? rows.FeatureColumns() : csv.columns) {
    unasked[name] = feature++;
  }
  std::vector<CountedColumn> columns;
  for (const std::string& name : question.columns()) {
    const auto found = unasked.extract(name);
    const std::optional<v1::PrepareColumn> way = WayOf(prepare, name);
    if (found.empty() || !way || IsDeclared(*way)) {
      return InvalidSurveyQuestion();
    }
    columns.push_back({found.mapped(), way->number().log()});
  }
  return columns;
}

}  // namespace

absl::StatusOr<ExactCounts> CountCsv(CsvOptions csv,
                                     const v1::RunConfig& config,
                                     const v1::SurveyQuestion& question) {
  PARLEY_RETURN_IF_ERROR(CheckDpQuestion(config, question));
  csv.unit = config.privacy().dp().unit_column();
  PARLEY_ASSIGN_OR_RETURN(
      const std::vector<CountedColumn> columns,
      FindCountedColumns(csv, config.data().prepare(), question));

  // If the unit is the client, all rows have the same empty ID.
  const bool grouped = !csv.unit.empty() || !ProtectsRows(config);
  absl::flat_hash_map<std::string, int64_t> sizes;
  if (grouped) {
    PARLEY_RETURN_IF_ERROR(ForEachCountedRow(
        csv, [&](const CsvRows&, const std::string& id) { ++sizes[id]; }));
  }
  UnitCounter counter(question);
  int64_t units = std::ssize(sizes);
  PARLEY_RETURN_IF_ERROR(
      ForEachCountedRow(csv, [&](const CsvRows& rows, const std::string& id) {
        const int64_t size = grouped ? sizes[id] : 1;
        if (size == 0) return;  // The file has changed.
        if (!grouped) ++units;
        const CsvLayout& layout = rows.layout();
        for (int i = 0; i < std::ssize(columns); ++i) {
          counter.Add(i, rows.row()[layout.features[columns[i].feature]],
                      columns[i].log, size);
        }
        if (!question.target()) return;
        counter.Add(question.columns_size(), rows.row()[*layout.target],
                    /*log=*/false, size);
      }));
  return counter.Finish(units);
}

absl::StatusOr<ExactCounts> CountOwn(const std::string& spec,
                                     const v1::RunConfig& config,
                                     const v1::SurveyQuestion& question) {
  PARLEY_ASSIGN_OR_RETURN(const DataSource source,
                          SurveyedSource(spec, config));
  if (const auto* csv = std::get_if<CsvOptions>(&source.kind)) {
    return CountCsv(*csv, config, question);
  }
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(source));
  return CountOnlyUnits(ProtectsRows(config) ? std::ssize(targets.values) : 1,
                        config, question);
}

absl::StatusOr<ExactCounts> CountOnlyUnits(int64_t units,
                                           const v1::RunConfig& config,
                                           const v1::SurveyQuestion& question) {
  PARLEY_RETURN_IF_ERROR(CheckDpQuestion(config, question));
  if (CountedColumns(question) > 0) return InvalidSurveyQuestion();
  return UnitCounter(question).Finish(units);
}

}  // namespace parley
